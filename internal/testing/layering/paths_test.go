package layering

import (
	"os"
	"path"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
)

var (
	// repoPathPattern matches a relative path or glob that includes a directory. It does not match
	// HTTP routes, shell commands or import paths.
	repoPathPattern = regexp.MustCompile(`^\.?[\w-]+/[\w./*-]*$`)
	// bareFileNamePattern matches the name of a source file without a directory.
	bareFileNamePattern = regexp.MustCompile(`^[\w.*-]+\.(go|py|ts|js|json|sh|sql|md|mod|txtar|yml)$`)
)

// missingPaths finds the backquoted paths in a Markdown document and returns those that do not
// exist. A file name without a directory may be in the repository root, or in the same directory as
// the previous path. For example, after `fsm/apply.go`, the name `state.go` can refer to
// fsm/state.go.
func missingPaths(text string, exists func(glob string) bool) (missing []string) {
	dir := "."
	for _, code := range mdInlineCode.FindAllString(withoutCodeBlocks(text), -1) {
		name := strings.Trim(code, "`")
		switch {
		case repoPathPattern.MatchString(name):
			dir = path.Dir(name)
		case bareFileNamePattern.MatchString(name) && !exists(name):
			name = path.Join(dir, name)
		default:
			continue
		}
		if !exists(name) {
			missing = append(missing, name)
		}
	}
	return missing
}

func TestDocumentedPathsExist(t *testing.T) {
	exists := func(glob string) bool {
		matches, _ := filepath.Glob(filepath.Join(repoRoot, glob))
		return len(matches) > 0
	}
	for _, doc := range []string{"ARCHITECTURE.md", "CONTRIBUTING.md"} {
		text, err := os.ReadFile(filepath.Join(repoRoot, doc))
		if err != nil {
			t.Fatal(err)
		}
		for _, name := range missingPaths(string(text), exists) {
			t.Errorf("%s mentions %s, which does not exist", doc, name)
		}
	}
}

func TestMissingPaths(t *testing.T) {
	const text = "`a/x.go`, `y.go`, `z.go`, `main.go`, `b/`, `y.go`, `POST /v1/jobs`, `job.Spec`\n```\n`c/x.go`\n```\n"
	exists := func(name string) bool { return slices.Contains([]string{"a/x.go", "a/y.go", "main.go"}, name) }
	if got, want := missingPaths(text, exists), []string{"a/z.go", "b/", "b/y.go"}; !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}
