"""The rig of test_backup_histories.py. ../README.md describes it."""
import seeded  # noqa: F401 (it puts the other rigs on the module path)
