package job

import (
	"slices"
	"strings"
)

// Summary returns the text to show where a failure appears without its kind, as in a list or an alert.
// For an exception, that is its class and message, such as "KeyError: 'codec'". For a command, it is the
// first line of the message. Error patterns and replayed steps use Message instead.
func (f *Failure) Summary() string {
	class := f.exceptionClass()
	switch {
	case f.Kind == "exit":
		line, _, _ := strings.Cut(f.Message, "\n")
		return line
	case class == "", class == "Error", class == "Exception", strings.Contains(f.Message, class):
		return f.Message
	case f.Message == "":
		return class
	}
	return class + ": " + f.Message
}

// exceptionClass returns the class of an unexpected exception, or "". An agent reports the class as the
// kind, or as the first base kind of the kind "error".
func (f *Failure) exceptionClass() string {
	isDeliberate := slices.Contains(f.BaseKinds, "Failure") || slices.Contains(f.BaseKinds, "JobError") // the SDKs' own classes
	switch {
	case isDeliberate:
		return ""
	case f.Kind != strings.ToLower(f.Kind):
		return f.Kind
	case f.Kind == "error" && len(f.BaseKinds) > 0:
		return f.BaseKinds[0]
	}
	return ""
}

// Summary is like [Failure.Summary].
func (e *RunError) Summary() string {
	return (&Failure{Kind: e.Kind, BaseKinds: e.BaseKinds, Message: e.Message}).Summary()
}
