package layering

import (
	"fmt"
	"os"
	"os/exec"
	"path"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// repoFileURL is the prefix of links in the READMEs that npm and PyPI display.
const repoFileURL = "https://github.com/orrery-io/orrery/blob/main/"

var (
	mdLink            = regexp.MustCompile(`\]\(([^)\s]+)\)`)
	mdHeading         = regexp.MustCompile(`\n#+ +(.+)`)
	anchorPunctuation = regexp.MustCompile(`[^\p{L}\p{N} _-]`) // characters that are removed from a heading to form its anchor
	mdInlineCode      = regexp.MustCompile("`[^`\n]*`")
)

func withoutCodeBlocks(text string) string {
	var prose strings.Builder
	inBlock := false
	for line := range strings.Lines(text) {
		if strings.HasPrefix(line, "```") {
			inBlock = !inBlock
		} else if !inBlock {
			prose.WriteString(line)
		}
	}
	return prose.String()
}

// headingAnchors returns the link anchors that GitHub generates for the headings of a Markdown
// document.
func headingAnchors(text string) (names []string) {
	seen := map[string]int{}
	for _, m := range mdHeading.FindAllStringSubmatch("\n"+withoutCodeBlocks(text), -1) {
		name := strings.ReplaceAll(strings.ToLower(anchorPunctuation.ReplaceAllString(m[1], "")), " ", "-")
		if seen[name]++; seen[name] > 1 {
			name = fmt.Sprintf("%s-%d", name, seen[name]-1)
		}
		names = append(names, name)
	}
	return names
}

// findBrokenLinks returns a message for each link in the given documents that points to a missing
// file or heading.
func findBrokenLinks(docs map[string]string, exists func(name string) bool) (bad []string) {
	anchors := map[string][]string{}
	for name, text := range docs {
		anchors[name] = headingAnchors(text)
	}
	for name, text := range docs {
		for _, m := range mdLink.FindAllStringSubmatch(mdInlineCode.ReplaceAllString(withoutCodeBlocks(text), ""), -1) {
			link, fromRoot := strings.CutPrefix(m[1], repoFileURL)
			if strings.Contains(link, "://") {
				continue
			}
			file, anchor, _ := strings.Cut(link, "#")
			to := name
			if fromRoot {
				to = file
			} else if file != "" {
				to = path.Join(path.Dir(name), file)
			}
			switch headings, isDoc := anchors[to]; {
			case !exists(to):
				bad = append(bad, fmt.Sprintf("%s links to %s, which does not exist", name, m[1]))
			case isDoc && anchor != "" && !slices.Contains(headings, anchor):
				bad = append(bad, fmt.Sprintf("%s links to %s, which matches no heading", name, m[1]))
			}
		}
	}
	slices.Sort(bad)
	return bad
}

// readMarkdownFiles returns the contents of all Markdown files that Git does not ignore, keyed by
// path.
func readMarkdownFiles(t *testing.T) map[string]string {
	t.Helper()
	list, err := exec.CommandContext(t.Context(), "git", "-C", repoRoot, "ls-files", "--cached", "--others", "--exclude-standard", "*.md").Output()
	if err != nil {
		t.Skipf("cannot run git: %v", err)
	}
	docs := map[string]string{}
	for name := range strings.Lines(string(list)) {
		name = strings.TrimSpace(name)
		text, err := os.ReadFile(filepath.Join(repoRoot, name))
		if err != nil {
			t.Fatal(err)
		}
		docs[name] = string(text)
	}
	return docs
}

func TestNoBrokenLinks(t *testing.T) {
	exists := func(name string) bool {
		_, err := os.Stat(filepath.Join(repoRoot, name))
		return err == nil
	}
	for _, sentence := range findBrokenLinks(readMarkdownFiles(t), exists) {
		t.Error(sentence)
	}
}

func TestBrokenLinksAreDetected(t *testing.T) {
	docs := map[string]string{
		"README.md": "[a](docs/a.md) [b](docs/a.md#two-words) [c](https://example.org/x) `[d](gone.md)`\n```\n[e](gone.md)\n```\n",
		"docs/a.md": "# A\n## Two `words`\n[up](../README.md) [gone](b.md) [here](#three)\n",
	}
	exists := func(name string) bool { return docs[name] != "" }
	want := []string{"docs/a.md links to #three, which matches no heading", "docs/a.md links to b.md, which does not exist"}
	if got := findBrokenLinks(docs, exists); !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}
