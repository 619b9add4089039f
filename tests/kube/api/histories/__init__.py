"""Random clients of the API, and a judge of their answers. test_histories.py runs them."""
