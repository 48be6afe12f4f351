"""The Django project for test_django.py."""
