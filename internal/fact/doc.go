// Package fact defines what the state machine stores instead of sentences: codes with arguments.
// Package wording turns them into text when they are read, so rewording changes no replicated state.
//
// A fact is encoded as a string, because it shares fields with text from users. A job's error message,
// for example, comes from its handler or from a failed dependency, and apply copies either one to events,
// parents and runs. The delimiters are bytes that valid UTF-8 never contains, so text cannot be mistaken
// for a fact. Facts can be concatenated with text and nested, but only [Truncate] may shorten them.
//
// The name of a code and the order of its arguments are a stored format. Never change or delete a
// released code; see docs/internals/compatibility.md.
//
// code.go and encoding.go have the mechanism. Every other file declares the codes of one subject.
package fact
