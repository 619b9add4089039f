module pintle/bench/hollow

go 1.26
