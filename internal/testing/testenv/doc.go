// Package testenv selects how much work the tests do, and collects their log output.
//
// The test suite can run at three sizes:
//
//   - `go test work` runs a small version of every kind of test.
//   - `make test-long` sets ORRERY_TEST_LONG=1, which runs the full versions: gigabyte databases,
//     every time zone, many random seeds.
//   - `go test -short` shrinks some tests further, and skips those that are too slow for the race
//     detector. CI uses it with -race.
//
// Tests that have no small version are in files with the build tag "long".
package testenv
