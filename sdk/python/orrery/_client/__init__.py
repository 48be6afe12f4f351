"""The implementation of Client and AsyncClient.

The modules in this directory are shared by both clients. Code that waits for the network is
written once, in aio/. scripts/typegen/generate-types.sh derives sync/ from it by removing async and await.
The two runtime.py files hold everything else that differs between threads and event loops.
"""
