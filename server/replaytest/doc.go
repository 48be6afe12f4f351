// Package replaytest checks that retries, suspensions, replays and rollbacks do what a durable handler
// expects. It has only tests.
//
// The generate files build a random program, and the reference files predict its effects and its ending.
// An agent then interprets the program with its language's own loops, exceptions and concurrency, while
// proxy_test.go forces replays. Each step function reports to world_test.go what its handler has seen so far,
// and learns whether to fail. The world keeps a ledger of the work that was really done, against which
// ledger_test.go checks the ending. trial_test.go runs one program, and compares it with its prediction.
//
// The interpreters are handler_test.go, sdk/python/tests/replay_agent.py and
// sdk/node/test/replay-program.ts. scripts/sdk-python.sh and scripts/sdk-node.sh run the last two.
//
// helper_test.go runs the same programs through each SDK's test helper, which must agree with a node.
//
// To add a statement, declare it in program_test.go, and implement it in the reference, the three interpreters
// and a generator.
package replaytest
