// Package replaytest checks that retries, suspensions and replays do not change what a durable
// handler does. It has only tests.
//
// generate_test.go and generate_sibling_test.go build a random program, and reference_test.go computes the effects
// and result of an uninterrupted run. An agent then interprets the program with its language's own loops,
// exceptions and concurrency, while proxy_test.go forces replays. Each step function reports to
// trial_test.go what its handler has seen so far, and learns whether to fail.
//
// The interpreters are handler_test.go, sdk/python/tests/replay_agent.py and
// sdk/node/test/replay-agent.ts. scripts/sdk-python.sh and scripts/sdk-node.sh run the last two.
//
// helper_test.go runs the same programs through each SDK's test helper, which must agree with a node.
package replaytest
