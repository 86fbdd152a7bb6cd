"""Writes as they are read from the log of a lost cluster."""

from nornir_etcd.etcd.raft_log import Write, decode_write
from nornir_etcd.etcd.wal import wal_message


def request(**fields: object) -> Write:
    found = decode_write(wal_message("InternalRaftRequest")(**fields).SerializeToString())
    assert found is not None
    return found


def put(key: bytes, value: bytes) -> Write:
    return request(put=wal_message("PutRequest")(key=key, value=value).SerializeToString())


def delete(key: bytes, end: bytes = b"") -> Write:
    return request(delete_range=wal_message("DeleteRangeRequest")(key=key, range_end=end).SerializeToString())
