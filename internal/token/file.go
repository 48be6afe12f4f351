package token

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"log/slog"
	"os"
	"runtime"
	"strings"
)

const (
	// minSecretLength is how many characters a token has at least.
	minSecretLength = 16
	// maxFileBytes and maxTokens bound a file, in bytes and lines: every token is compared
	// with each request's.
	maxFileBytes  = 64 << 10
	maxTokens     = 100
	maxNameLength = 64
)

// Token is one token of a file.
type Token struct {
	// Name is what people call it; "line 3" for one that has no name.
	Name   string
	Secret string
}

// String returns the name: a token is not for a log.
func (t Token) String() string { return t.Name }

// GoString is String.
func (t Token) GoString() string { return t.Name }

// LogValue implements slog.LogValuer.
func (t Token) LogValue() slog.Value { return slog.StringValue(t.Name) }

// ReadFirstSecret returns the first token of a file: that which a client sends.
func ReadFirstSecret(path string) (string, error) {
	all, err := ReadFile(path)
	if err != nil {
		return "", err
	}
	return all[0].Secret, nil
}

// ReadFile returns the tokens of a file, at least one. Its errors are sentences for
// people, and never hold a token.
func ReadFile(path string) ([]Token, error) {
	text, err := readFileWithSizeLimit(path)
	if err != nil {
		return nil, err
	}
	var all []Token
	names, secrets := map[string]int{}, map[string]int{}
	line := 0
	for text := range strings.Lines(strings.TrimPrefix(text, "\ufeff")) {
		line++
		if text = strings.TrimSpace(text); text == "" || text[0] == '#' {
			continue
		}
		t, problem := parseLine(text, line)
		if problem == "" && names[t.Name] > 0 {
			problem = fmt.Sprintf("has the name of the one in line %d; each needs its own", names[t.Name])
		}
		if problem == "" && secrets[t.Secret] > 0 {
			problem = fmt.Sprintf("has the token of line %d again", secrets[t.Secret])
		}
		if problem != "" {
			return nil, fmt.Errorf("the token file %s, line %d: %s", path, line, problem)
		}
		names[t.Name], secrets[t.Secret] = line, line
		all = append(all, t)
	}
	switch {
	case len(all) == 0:
		return nil, fmt.Errorf("the token file %s is empty; it must hold a token of at least %d characters", path, minSecretLength)
	case len(all) > maxTokens:
		return nil, fmt.Errorf("the token file %s holds %d tokens; the limit is %d", path, len(all), maxTokens)
	}
	return all, nil
}

func readFileWithSizeLimit(path string) (string, error) {
	f, err := os.Open(path)
	if err == nil {
		defer f.Close()
		var b []byte
		if b, err = io.ReadAll(io.LimitReader(f, maxFileBytes+1)); len(b) > maxFileBytes {
			return "", fmt.Errorf("the token file %s is larger than %d bytes; name another", path, maxFileBytes)
		}
		if err == nil {
			return string(b), nil
		}
	}
	switch {
	case errors.Is(err, fs.ErrNotExist):
		return "", fmt.Errorf("there is no token file %s", path)
	case errors.Is(err, fs.ErrPermission):
		return "", fmt.Errorf("this user may not read the token file %s", path)
	}
	return "", fmt.Errorf("token file: %w", err)
}

// parseLine reads one line, and returns what is wrong with it.
func parseLine(text string, line int) (t Token, problem string) {
	t = Token{Name: fmt.Sprintf("line %d", line), Secret: text}
	if name, secret, named := strings.Cut(text, ":"); named {
		t = Token{Name: name, Secret: strings.TrimSpace(secret)}
		if !validName(name) {
			return t, fmt.Sprintf("what is before the colon is no name of up to %d letters, digits, dots, hyphens and underscores", maxNameLength)
		}
	}
	words := len(strings.Fields(t.Secret))
	switch {
	case words > 1:
		return t, fmt.Sprintf("it holds %d words; a token is one word of at least %d characters, or a name, a colon, and such a word", words, minSecretLength)
	case len(t.Secret) < minSecretLength:
		return t, fmt.Sprintf("it holds only %d characters; a token is one word of at least %d characters", len(t.Secret), minSecretLength)
	case strings.ContainsFunc(t.Secret, func(r rune) bool { return r <= ' ' || r >= 0x7f || r == ':' }):
		return t, "a token has no colon, and only characters that every keyboard has"
	}
	return t, ""
}

func validName(name string) bool {
	return name != "" && len(name) <= maxNameLength && !strings.ContainsFunc(name, func(r rune) bool {
		return !(r >= 'a' && r <= 'z' || r >= 'A' && r <= 'Z' || r >= '0' && r <= '9' || strings.ContainsRune(".-_", r))
	})
}

// IsWorldAccessible reports whether every user of the machine may read or write a file with a
// secret. A group may: that is how orchestrators hand out secrets.
func IsWorldAccessible(path string) bool {
	if runtime.GOOS == "windows" {
		return false // these bits mean nothing there
	}
	info, err := os.Stat(path)
	return err == nil && info.Mode().Perm()&0o006 != 0
}
