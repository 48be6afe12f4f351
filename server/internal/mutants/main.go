// Mutants generates variants of Orrery that each lack one safeguard, to show that the chaos suite
// or a package test detects the resulting bug. A mutant replaces source fragments, each of which
// must occur exactly once. The changed files reach the compiler through go build -overlay, so the
// product contains no mutation code.
//
// To compile only once, every overlay contains the Go edits of all mutants ("mutant schemata"). The
// environment variable CHAOS_MUTANT names the one whose edits take effect.
//
//	go run ./server/internal/mutants list            print one line per mutant, with fields separated by |
//	go run ./server/internal/mutants make NAME DIR   write the changed files to DIR and print the overlay's path
//
// list.go and sagas.go define the mutants, and scripts/mutants.sh runs them.
package main

import (
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
)

// mutant is a variant of the program that lacks one safeguard.
type mutant struct {
	name, removedSafeguard string
	// detectingInvariants lists, by number, the invariants that a chaos run may report as violated
	// for this mutant. chaosFaults and chaosRunDuration configure that run.
	//
	// detectingInvariants is empty if a package test detects the mutant instead of a chaos run.
	detectingInvariants, chaosFaults, chaosRunDuration string
	// sdkScenarios selects scenarios of chaos.sh --sdks-full, which then replaces the usual run.
	sdkScenarios string
	// testPackage and testNamePrefix select the tests that must fail.
	testPackage, testNamePrefix string
	// needsRootReason explains why testing this mutant requires root. It is empty if root is not
	// required.
	needsRootReason string
	sourceEdits     []sourceEdit
}

var allMutants = slices.Concat(mutants, sagaMutants)

// sourceEdit replaces a fragment that must occur exactly once in a file.
type sourceEdit struct{ file, oldText, newText string }

// support is added to each mutated package.
const support = `
import "os"

var activeMutant = os.Getenv("CHAOS_MUTANT")

func ifElse[T any](condition bool, a, b T) T {
	if condition {
		return a
	}
	return b
}
`

// mutatedFiles applies the Go edits of all the mutants, and the other edits of the active mutant.
// It returns the contents of the changed files, keyed by path relative to root.
func mutatedFiles(root string, allMutants []mutant, active string) (map[string]string, error) {
	files := map[string]string{}
	for _, m := range allMutants {
		for _, edit := range m.sourceEdits {
			text, ok := files[edit.file]
			if !ok {
				data, err := os.ReadFile(filepath.Join(root, edit.file))
				if err != nil {
					return nil, fmt.Errorf("mutant %s: %w", m.name, err)
				}
				text = string(data)
			}

			if n := strings.Count(text, edit.oldText); n != 1 {
				return nil, fmt.Errorf("mutant %s: %s contains %q %d times, want exactly once; update the edit in server/internal/mutants",
					m.name, edit.file, edit.oldText, n)
			}

			isGo := filepath.Ext(edit.file) == ".go"
			if !isGo && m.name != active {
				continue // only Go code can select its mutant at run time
			}
			if isGo {
				dir := filepath.Dir(edit.file)
				files[filepath.Join(dir, "mutant.go")] = "package " + filepath.Base(dir) + support
			}

			// In an edit, MUTATED stands for a condition that is true only while this mutant is active.
			newText := strings.ReplaceAll(edit.newText, "MUTATED", fmt.Sprintf("(activeMutant == %q)", m.name))
			files[edit.file] = strings.Replace(text, edit.oldText, newText, 1)
		}
	}
	return files, nil
}

// writeOverlay writes the changed files to dir and returns the path of the go build overlay file.
func (m *mutant) writeOverlay(root, dir string) (string, error) {
	files, err := mutatedFiles(root, allMutants, m.name)
	if err != nil {
		return "", err
	}

	replace := map[string]string{}
	for name, text := range files {
		mutatedPath := filepath.Join(dir, strings.ReplaceAll(name, "/", "_"))
		if err := os.WriteFile(mutatedPath, []byte(text), 0o600); err != nil {
			return "", err
		}
		replace[filepath.Join(root, name)] = mutatedPath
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
		printList()
		return nil
	case len(args) == 3 && args[0] == "make":
		return makeMutant(args[1], args[2])
	}
	return fmt.Errorf("usage: go run ./server/internal/mutants (list | make NAME DIR), from the repository root")
}

func printList() {
	for _, m := range allMutants {
		fmt.Println(strings.Join([]string{
			m.name, m.removedSafeguard,
			m.detectingInvariants, m.chaosFaults, m.chaosRunDuration,
			m.testPackage, m.testNamePrefix,
			m.needsRootReason, m.sdkScenarios,
		}, "|"))
	}
}

// makeMutant writes the named mutant's overlay to dir and prints its path.
func makeMutant(name, dir string) error {
	root, err := os.Getwd()
	if err != nil {
		return err
	}
	dir, err = filepath.Abs(dir)
	if err != nil {
		return err
	}

	for _, m := range allMutants {
		if m.name != name {
			continue
		}
		file, err := m.writeOverlay(root, dir)
		if err != nil {
			return err
		}
		fmt.Println(file)
		return nil
	}
	return fmt.Errorf("unknown mutant %q; the list command prints the valid names", name)
}

func main() {
	if err := run(os.Args[1:]); err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
}
