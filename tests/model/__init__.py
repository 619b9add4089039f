"""The model test: concurrent clients against real members, checked by a model. See README.md."""
