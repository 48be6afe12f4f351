"""Tasks: typed functions that run as jobs. Start with app.py and task.py."""
