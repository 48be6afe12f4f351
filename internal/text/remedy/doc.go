// Package remedy holds the advice for operators that appears in startup and storage errors.
//
// The advice never recommends deleting anything, because a failing node cannot determine whether it
// holds the last copy of the data. Instead, the advice recommends moving data aside, and states
// when that is safe. The TestSuggestions tests in server/featuretest carry out each piece of advice.
package remedy
