"""Facts about etcd that hold for every cluster: releases, flags, files and responses."""
