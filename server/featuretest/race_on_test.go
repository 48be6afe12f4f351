//go:build race

package featuretest

// RaceEnabled reports whether the tests run with the race detector.
const RaceEnabled = true
