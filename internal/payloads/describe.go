package payloads

import (
	"path"
	"slices"
	"strconv"
	"strings"
	"unicode"
)

// Describe returns what a job of a built-in type does, such as its command line. It returns "" for any
// other type, and for an invalid payload. The text is for people, and is as confidential as the payload.
func Describe(jobType string, payload []byte) string {
	decoded := newPayload(jobType)
	if decoded == nil || Decode(payload, decoded) != nil {
		return ""
	}

	switch p := decoded.(type) {
	case *Exec:
		return CommandLine(p.ArgvStrings())
	case *HTTP:
		return p.RequestMethod() + " " + p.URL.Parsed.Redacted()
	case *Service:
		return jobType + " " + p.Unit
	case *FileInfo:
		return jobType + " " + p.Path.Name()
	case *FileList:
		return jobType + " " + p.Path.Name()
	case *FileGet:
		return jobType + " " + p.Path.Name()
	case *FilePut:
		return jobType + " " + p.Path.Name()
	case *FileDelete:
		return jobType + " " + p.Path.Name()
	}
	return jobType
}

// CommandLine returns argv on one line, as a user would type it. For a standard shell that only runs a script,
// that is the script. Newlines and other unprintable characters are escaped.
func CommandLine(argv []string) string {
	runsScript := len(argv) == 3 && argv[1] == "-c"
	runsPipefailScript := len(argv) == 5 && slices.Equal(argv[1:4], []string{"-o", "pipefail", "-c"})
	if (runsScript || runsPipefailScript) && isStandardShell(argv[0]) {
		return escapeUnprintable(strings.TrimSuffix(argv[len(argv)-1], "\n"))
	}

	isSpecial := func(r rune) bool {
		return !unicode.IsLetter(r) && !unicode.IsDigit(r) && !strings.ContainsRune("_-+=.,:/@%", r)
	}
	words := slices.Clone(argv)
	for i, word := range words {
		if word == "" || strings.ContainsFunc(word, isSpecial) {
			words[i] = "'" + strings.ReplaceAll(word, "'", `'\''`) + "'"
		}
	}
	return escapeUnprintable(strings.Join(words, " "))
}

// isStandardShell reports whether program is a system shell. A file named "sh" elsewhere could be any program.
func isStandardShell(program string) bool {
	dir, name := path.Split(program)
	return slices.Contains([]string{"", "/bin/", "/usr/bin/"}, dir) &&
		slices.Contains([]string{"sh", "ash", "bash", "dash", "ksh", "zsh"}, name)
}

func escapeUnprintable(text string) string {
	var escaped strings.Builder
	for _, r := range text {
		if unicode.IsPrint(r) {
			escaped.WriteRune(r)
		} else {
			escaped.WriteString(strings.Trim(strconv.QuoteRune(r), "'"))
		}
	}
	return escaped.String()
}
