"""The judge of locks.py finds overlaps, and nothing else."""
import unittest

import locks


def judge(*turns):
    """A turn is (acquired, promised until, how it ended, when). Returns the overlapping leases."""
    acquired = [{"lease": i, "lock": "a", "client": 0, "at": t[0]} for i, t in enumerate(turns)]
    ended = [{"lease": i, "how": t[2], "at": t[3]} for i, t in enumerate(turns) if t[2:]]
    promises = [{"lease": i, "until": t[1] - ago} for i, t in enumerate(turns) for ago in (0, 1)]
    pairs = locks.handovers(locks.holds_of(acquired, ended, promises))
    return [(before.lease, after.lease) for before, after in locks.overlaps(pairs)]


class Judge(unittest.TestCase):
    def test_a_release_ends_the_promise(self):
        self.assertEqual(judge((1, 9, "released", 3), (3.1, 9)), [])
        self.assertEqual(judge((1, 9, "released", 3), (2.9, 9)), [(0, 1)])

    def test_a_promise_outlasts_the_news_of_a_loss(self):
        for how in "lost", "abandoned":
            self.assertEqual(judge((1, 5, how, 3), (4.9, 9)), [(0, 1)])
            self.assertEqual(judge((1, 5, how, 8), (5.1, 9)), [])

    def test_a_late_release_extends_no_promise(self):
        self.assertEqual(judge((1, 5, "released", 8), (6, 9)), [])

    def test_a_lock_that_arrives_after_its_promise_is_not_held(self):
        self.assertEqual(judge((1, 9), (4, 3)), [])

    def test_a_long_promise_overlaps_each_later_one(self):
        self.assertEqual(judge((1, 9), (2, 3), (4, 5)), [(0, 1), (0, 2)])


if __name__ == "__main__":
    unittest.main()
