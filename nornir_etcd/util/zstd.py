"""The options of zstd for backups and uploads. They are the same, so a backup's size predicts its upload."""

from compression import zstd

ZSTD_OPTIONS: dict[int, int] = {
    zstd.CompressionParameter.compression_level: 2,
    zstd.CompressionParameter.window_log: 21,
    zstd.CompressionParameter.checksum_flag: 1,
}
"""Level 2 takes about half the time of level 3. With that level's window of 2 MiB, it compresses nearly as well."""
