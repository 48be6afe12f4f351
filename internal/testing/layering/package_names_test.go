package layering

import (
	"os/exec"
	"regexp"
	"strings"
	"testing"
)

// foreignPackage matches a line that would install or load a package that is not ours. The name
// "orrery" belongs to other projects on npm and PyPI. The line must start with its file's name.
var foreignPackage = regexp.MustCompile(strings.Join([]string{
	`\b(npx|bunx|uvx|(pip[3x]?|uv|uv tool|poetry|p?npm|yarn|bun) (install|i|add|run|exec|dlx))( [-\w@./=]+)* ['"]?orrery([^-\w/.]|$)`,
	`\b(from |import |(import|require|resolve|distribution|version)\()['"]orrery['"/]`,
	`\borrery(\[[a-z,]+\]|[=>~]=\d|[-_]bin\b)`,
	`(dotnet add package |PackageReference Include=")Orrery\b`,
	`node_modules/orrery\b`,
	`package(-lock)?\.json:.*"orrery"`,
	`requirements[-\w]*\.txt:orrery$`,
	`pyproject\.toml:(name|dependencies) = .*"orrery"`,
}, "|"))

func TestNoForeignPackageNames(t *testing.T) {
	lines, err := exec.CommandContext(t.Context(), "git", "-C", repoRoot, "grep", "-I", "-i", "--no-line-number", "orrery", ":!*/package_names_test.go").Output()
	if err != nil {
		t.Skipf("cannot run git: %v", err)
	}
	for line := range strings.SplitSeq(string(lines), "\n") {
		if foreignPackage.MatchString(line) {
			t.Errorf("%s\nuse orrery-io or orrery-io-bin for Python, @orrery-io/sdk or @orrery-io/bin for Node.js, and OrreryIO.Sdk for .NET", line)
		}
	}
}

func TestForeignPackageNamesAreDetected(t *testing.T) {
	for line, want := range map[string]bool{
		"a.md:pip install -U django orrery":       true,
		"a.md:`npx orrery dev`":                   true,
		"a.py:install orrery[django]":             true,
		`a.py:metadata.version("orrery")`:         true,
		`a.ts:import { a } from "orrery/testing"`: true,
		`package.json:"orrery": "^0.1.0"`:         true,
		"requirements.txt:orrery":                 true,
		"a.md:dotnet add package Orrery":          true,
		"a.md:dotnet add package OrreryIO.Sdk":    false,
		"a.md:pip install 'orrery-io[bin]'":       false,
		"a.md:npx @orrery-io/bin dev":             false,
		"a.py:from orrery import App":             false,
	} {
		if got := foreignPackage.MatchString(line); got != want {
			t.Errorf("%s: matched = %t, want %t", line, got, want)
		}
	}
}
