---
# Runs one verification per hour inside the cluster, without inventory and SSH. Checks that need access to the hosts (files,
# manifests, containers, clocks) are skipped. The report is in the Pod's log. The Job fails if a finding is critical or a
# check could not run.
#
# Before you apply this file, set image and endpoints, and create the Secret:
#   kubectl create secret generic nornir-etcd-client --from-file=ca.crt --from-file=tls.crt --from-file=tls.key
apiVersion: batch/v1
kind: CronJob
metadata:
  name: nornir-etcd-verify
  labels: &labels
    app.kubernetes.io/name: nornir-etcd
    app.kubernetes.io/component: verify
spec:
  schedule: "17 * * * *"
  concurrencyPolicy: Forbid
  startingDeadlineSeconds: 600
  successfulJobsHistoryLimit: 3
  failedJobsHistoryLimit: 3
  jobTemplate:
    metadata:
      labels: *labels
    spec:
      backoffLimit: 0  # a retry would have the same result
      activeDeadlineSeconds: 900
      template:
        metadata:
          labels: *labels
        spec:
          restartPolicy: Never
          automountServiceAccountToken: false
          enableServiceLinks: false
          securityContext:
            runAsNonRoot: true
            runAsUser: 65532
            runAsGroup: 65532
            fsGroup: 65532
            seccompProfile:
              type: RuntimeDefault
          containers:
            - name: verify
              image: REGISTRY/nornir-etcd:VERSION  # replace this name, which is invalid on purpose
              imagePullPolicy: IfNotPresent
              command: [nornir-etcd]
              args:
                - verify
                - --no-ssh
                - --endpoints=https://192.0.2.11:2379,https://192.0.2.12:2379,https://192.0.2.13:2379
                - --cacert=/etc/etcd/client/ca.crt
                - --cert=/etc/etcd/client/tls.crt
                - --key=/etc/etcd/client/tls.key
              workingDir: /work
              env:
                - name: HOME
                  value: /work
                - name: TMPDIR
                  value: /work
              resources:
                requests:
                  cpu: 100m
                  memory: 128Mi
                limits:
                  memory: 512Mi
              securityContext:
                allowPrivilegeEscalation: false
                readOnlyRootFilesystem: true
                capabilities:
                  drop: [ALL]
              volumeMounts:
                - name: client
                  mountPath: /etc/etcd/client
                  readOnly: true
                - name: work
                  mountPath: /work
          volumes:
            - name: client
              secret:
                secretName: nornir-etcd-client
                defaultMode: 0440
            - name: work
              emptyDir:
                sizeLimit: 64Mi
