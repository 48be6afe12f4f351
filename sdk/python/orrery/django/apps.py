"""Registers the package with Django."""

from django.apps import AppConfig


class OrreryConfig(AppConfig):
    name = "orrery.django"
    label = "orrery"
