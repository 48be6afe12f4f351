"""Makes "python -m orrery" equivalent to the orrery-worker command."""

from ._tasks.command import main

if __name__ == "__main__":
    main()
