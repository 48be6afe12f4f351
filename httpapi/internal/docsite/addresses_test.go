package docsite

import (
	"os"
	"os/exec"
	"regexp"
	"strings"
	"testing"

	"github.com/orrery-io/orrery/internal/testing/testenv"
)

// addressPattern matches the address of a page. Its groups are the page's name, the extension and the anchor.
var addressPattern = regexp.MustCompile(`\bdocs/((?:getting-started|guides|sdks|operations|reference)/[a-z0-9-]+)(\.md)?(?:#([\w-]+))?`)

// checkAddresses reports each address in text that leads to no page or heading.
func checkAddresses(t *testing.T, text string) {
	t.Helper()
	pages := renderAll(t, realSite(t))
	matches := addressPattern.FindAllStringSubmatch(text, -1)
	if len(matches) == 0 {
		t.Fatal("found no addresses")
	}

	for _, match := range matches {
		address, name, anchor := match[0], match[1], match[3]
		isRepositoryFile := match[2] != "" // GitHub and a checkout cannot redirect
		if location, moved := movedPageURL(name); moved && !isRepositoryFile {
			page, section, hasSection := strings.Cut(strings.TrimPrefix(location, "docs/"), "#")
			if hasSection && anchor != "" && anchor != section {
				t.Errorf("%s redirects to %s, which replaces the anchor", address, location)
			}
			name = page
			if hasSection {
				anchor = section
			}
		}

		switch body, exists := pages[name]; {
		case !exists:
			t.Errorf("%s leads to no page", address)
		case anchor != "" && !strings.Contains(body, ` id="`+anchor+`"`):
			t.Errorf("%s leads to %s, which has no heading %s", address, name, anchor)
		}
	}
}

func TestReleasedAddressesWork(t *testing.T) {
	testenv.SkipIfShort(t)
	addresses, err := os.ReadFile("testdata/released_addresses.txt")
	if err != nil {
		t.Fatal(err)
	}
	checkAddresses(t, string(addresses))
}

func TestAddressesInSourceWork(t *testing.T) {
	testenv.SkipIfShort(t)
	grep := exec.CommandContext(t.Context(), "git", "-C", "../../..", "grep", "-hI", "docs/", "--", ":!*.md", ":!*_test.go", ":!*testdata/*")
	source, err := grep.Output()
	if err != nil {
		t.Skipf("cannot run git: %v", err)
	}
	checkAddresses(t, string(source))
}

func TestMovedPagesHaveReplacements(t *testing.T) {
	testenv.SkipIfShort(t)
	var addresses []string
	for name := range movedPages {
		if realSite(t).pageFile(name) != "" {
			t.Errorf("%s is listed as moved, but still exists", name)
		}
		addresses = append(addresses, pageURL(name))
	}
	checkAddresses(t, strings.Join(addresses, "\n"))
}
