"""The implementation of orrery.Agent."""
