"""Runs handlers and middleware, and encodes their results."""
