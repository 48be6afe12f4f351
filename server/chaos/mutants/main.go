// Mutants makes programs that lack one safety each, to prove that the chaos suite, or a
// test of a package, would see it missing: nodes, and the agents of the suite. A mutant replaces pieces of the source, each
// of which must be there exactly once, and the compiler gets what comes of that through
// go build -overlay: nothing of it is in the product.
//
//	go run ./server/chaos/mutants list            name | what is missing | how it is seen, a line each
//	go run ./server/chaos/mutants make NAME DIR   writes what is changed to DIR, and says the overlay's file
//
// scripts/mutants.sh runs it; list.go has the mutants.
package main

import (
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"strings"
)

// mutant is a program that lacks one safety.
type mutant struct {
	name, removedSafeguard string
	// invariants are those of the chaos suite that may see it, in a run with the faults,
	// which go on for so long. Empty when the suite doesn't see it.
	invariants, faults, duration string
	// pkg and test are the package and the test that turn red, where the suite does not.
	pkg, test string
	// needsRootFor is what it needs root for; empty when it does not.
	needsRootFor string
	edits        []edit
}

// edit replaces a piece of a file, which must be there exactly once.
type edit struct{ file, old, new string }

// mutatedFiles returns the changed files, by their paths below root.
func (m *mutant) mutatedFiles(root string) (map[string]string, error) {
	out := map[string]string{}
	for _, e := range m.edits {
		text, ok := out[e.file]
		if !ok {
			b, err := os.ReadFile(filepath.Join(root, e.file))
			if err != nil {
				return nil, fmt.Errorf("mutant %s: %w", m.name, err)
			}
			text = string(b)
		}
		if n := strings.Count(text, e.old); n != 1 {
			return nil, fmt.Errorf("mutant %s: %s has %d times %q, it must be there once: say in server/chaos/mutants/list.go what takes the safety away now", m.name, e.file, n, e.old)
		}
		out[e.file] = strings.Replace(text, e.old, e.new, 1)
	}
	return out, nil
}

// writeOverlay writes the changed files to dir, and returns the file that tells go build of them.
func (m *mutant) writeOverlay(root, dir string) (string, error) {
	files, err := m.mutatedFiles(root)
	if err != nil {
		return "", err
	}
	replace := map[string]string{}
	for name, text := range files {
		to := filepath.Join(dir, strings.ReplaceAll(name, "/", "_"))
		if err := os.WriteFile(to, []byte(text), 0o600); err != nil {
			return "", err
		}
		replace[filepath.Join(root, name)] = to
	}
	text, err := json.Marshal(map[string]any{"Replace": replace})
	if err != nil {
		return "", err
	}
	file := filepath.Join(dir, "overlay.json")
	return file, os.WriteFile(file, text, 0o600)
}

func run(args []string) error {
	switch {
	case len(args) == 1 && args[0] == "list":
		for i := range mutants {
			m := &mutants[i]
			fmt.Println(strings.Join([]string{m.name, m.removedSafeguard, m.invariants, m.faults, m.duration, m.pkg, m.test, m.needsRootFor}, "|"))
		}
		return nil
	case len(args) == 3 && args[0] == "make":
		root, err := os.Getwd()
		if err != nil {
			return err
		}
		dir, err := filepath.Abs(args[2])
		if err != nil {
			return err
		}
		for i := range mutants {
			if mutants[i].name == args[1] {
				file, err := mutants[i].writeOverlay(root, dir)
				if err == nil {
					fmt.Println(file)
				}
				return err
			}
		}
		return fmt.Errorf("there is no mutant %s; list says which there are", args[1])
	}
	return fmt.Errorf("usage: go run ./server/chaos/mutants list, or make NAME DIR, in the root of the repository")
}

func main() {
	if err := run(os.Args[1:]); err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
}
