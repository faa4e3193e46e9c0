"""Local encryption: messages are encrypted in this process, under cached branch keys that the cluster can withdraw.

`cipher` has the public methods. They get keys from `key_source`, which looks into `cache` and otherwise calls `fetch`.
`watcher` and `reloader` keep a cache current in the background, and `client_caches` connects them to a client.
"""
