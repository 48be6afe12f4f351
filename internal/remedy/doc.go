// Package remedy holds the advice that startup and storage errors give to operators.
//
// A failing node cannot know whether it holds the last copy of the data. Advice therefore never
// says to delete anything: it says to move data aside, and it names the precondition.
// The TestSuggestions tests in package server follow each piece of advice.
package remedy
