package payloads

import (
	"path"
	"slices"
	"strings"
	"unicode"
)

// Describe returns what a job of a built-in type does, such as its command line. It returns "" for any
// other type, and for an invalid payload. The text is for people, and is as confidential as the payload.
func Describe(jobType string, payload []byte) string {
	v := newPayload(jobType)
	if v == nil || Decode(payload, v) != nil {
		return ""
	}
	switch p := v.(type) {
	case *Exec:
		return commandLine(p.ArgvStrings())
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

// commandLine returns argv as a user would type it. For a shell that only runs a script, that is the script.
func commandLine(argv []string) string {
	runsScript := len(argv) == 3 && argv[1] == "-c" || len(argv) == 5 && slices.Equal(argv[1:4], []string{"-o", "pipefail", "-c"})
	if runsScript && slices.Contains([]string{"sh", "ash", "bash", "dash", "ksh", "zsh"}, path.Base(argv[0])) {
		return argv[len(argv)-1]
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
	return strings.Join(words, " ")
}
