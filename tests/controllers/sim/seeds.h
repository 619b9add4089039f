/* seeds.h - the command line that kube-sim and hosts-sim share.
 *
 * Callers     seeds.c has `main`, and each simulator defines sim_run.
 */
#ifndef TESTS_CONTROLLERS_SIM_SEEDS_H
#define TESTS_CONTROLLERS_SIM_SEEDS_H

#include "base/text.h"

struct sim_result {
    bool failed;
    uint64_t digest;
    size_t n_requests;
    int64_t simulated_s;
};

struct sim_result sim_run(uint64_t seed);

#endif
