package main

import (
	"errors"
	"fmt"
	"os"
	"strings"
)

// These markers delimit the generated section of the document.
const (
	sectionBegin = "<!-- bench:peers -->"
	sectionEnd   = "<!-- end:peers -->"
)

// writeSection replaces the text between the markers.
func writeSection(file, text string) error {
	doc, err := os.ReadFile(file) // reread, in case the file was edited during the benchmark
	if errors.Is(err, os.ErrNotExist) {
		doc = []byte(sectionBegin + sectionEnd + "\n")
	} else if err != nil {
		return err
	}

	head, rest, _ := strings.Cut(string(doc), sectionBegin)
	_, tail, ok := strings.Cut(rest, sectionEnd)
	if !ok {
		return fmt.Errorf("%s: missing %s followed by %s; add both markers where the table should go", file, sectionBegin, sectionEnd)
	}

	changed := head + sectionBegin + "\n\n" + strings.TrimSpace(text) + "\n\n" + sectionEnd + tail
	return os.WriteFile(file, []byte(changed), 0o644)
}
