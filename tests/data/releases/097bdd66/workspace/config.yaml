---
# Configuration of Nornir. Paths in it and in the inventory are relative to this file.
inventory:
  plugin: SimpleInventory
  options:
    host_file: inventory/hosts.yaml
    group_file: inventory/groups.yaml
    defaults_file: inventory/defaults.yaml
runner:
  plugin: threaded
  options:
    num_workers: 20
logging:
  log_file: nornir.log
  loggers: [nornir, nornir_etcd]
  format: "%(asctime)s %(levelname)s %(message)s"
