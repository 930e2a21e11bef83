"""The types of Borealis's pytest fixtures. The manual's page "Test suites" describes the plugin."""

from borealis_db.database import Borealis
from borealis_db.endpoints import BorealisError, Endpoint, Endpoints

__all__ = ["Borealis", "BorealisError", "Endpoint", "Endpoints"]
