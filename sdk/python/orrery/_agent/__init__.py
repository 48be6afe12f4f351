"""The implementation of orrery.Agent.

    node <-WebSocket-> runtime, executor, pool <-socket-> worker: handlers and middleware
                                  |                          ^
                                  +-------> supervisor ------+ forks and kills

The runtime's state belongs to one thread and its event loop, so it needs no locks. Handlers run
behind a socket, in the worker package. A worker is normally a process. Without isolation, a single
worker runs inside the agent's process and exchanges the same messages.
"""
