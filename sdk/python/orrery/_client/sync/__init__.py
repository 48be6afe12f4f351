"""Client. Every module except runtime.py is generated from ../aio."""
