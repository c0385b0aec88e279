"""Gantry's provider for OpenTofu and Terraform."""
