package docsite

import (
	"html"
	"io/fs"
	"net/url"
	"os"
	"path"
	"regexp"
	"strings"
	"sync"
	"testing"
	"testing/fstest"

	"github.com/orrery-io/orrery/docs"
	"github.com/orrery-io/orrery/internal/testing/testenv"
)

var buildSite = sync.OnceValues(func() (*Site, error) {
	return New(docs.Files, nil, func() ([]byte, error) { return os.ReadFile("../../../api/openapi.json") })
})

func realSite(t testing.TB) *Site {
	t.Helper()
	s, err := buildSite()
	if err != nil {
		t.Fatal(err)
	}
	return s
}

func mustSearch(t testing.TB, s *Site, query string) []searchResult {
	t.Helper()
	results, err := s.search(query)
	if err != nil {
		t.Fatal(err)
	}
	return results
}

// renderAll returns the HTML of every page, keyed by page name.
func renderAll(t testing.TB, s *Site) map[string]string {
	t.Helper()
	files, err := s.pageFiles()
	if err != nil {
		t.Fatal(err)
	}
	pages := map[string]string{}
	for _, file := range files {
		body, err := s.responseBody(pagePath(file))
		if err != nil {
			t.Fatal(err)
		}
		pages[pagePath(file)] = string(body)
	}
	return pages
}

func TestSearchFindsStandardTerms(t *testing.T) {
	testenv.SkipIfShort(t)
	s := realSite(t)
	for query, want := range map[string]string{
		"enqueue":           "guides/jobs",
		"worker":            "guides/agents",
		"rollback":          "guides/workflows",
		"backoff":           "guides/retries",
		"dead-letter queue": "guides/dead-letter-queue",
		"rate limit":        "guides/limits",
		"deduplication":     "guides/deduplication",
		"graceful shutdown": "guides/graceful-shutdown",
		"delayed job":       "guides/jobs",
		"retries exhausted": "guides/dead-letter-queue",
		"systemd":           "operations/systemd",
		"prometheus":        "operations/prometheus",
		"quorum":            "operations/high-availability",
		"high availability": "operations/high-availability",
	} {
		var got []string
		for _, r := range mustSearch(t, s, query) {
			got = append(got, r.page.name)
		}
		if len(got) == 0 || got[0] != want {
			t.Errorf("a search for %q finds %q, want %s first; check the page's <!-- keywords: --> comment", query, got, want)
		}
	}
}

func FuzzSearch(f *testing.F) {
	for _, query := range []string{"", "the", `"><script>alert(1)</script>`, "İ\xff\x00", strings.Repeat("job ", 10000)} {
		f.Add(query)
	}
	s := realSite(f)
	f.Fuzz(func(t *testing.T, query string) {
		query = query[:min(len(query), maxQueryRunes)]
		body := s.layoutSearch("../", query, mustSearch(t, s, query))
		if len(body) > 48<<10 || strings.Count(string(body), "<script") != 1 {
			t.Errorf("got %d bytes:\n%s", len(body), body)
		}
	})
}

func TestIndexListsEveryPage(t *testing.T) {
	s := realSite(t)
	listed := map[string]bool{"": true}
	for _, group := range s.nav {
		for _, link := range group.links {
			listed[link.name] = true
		}
	}
	err := fs.WalkDir(os.DirFS("../../../docs"), ".", func(file string, _ fs.DirEntry, err error) error {
		if path.Ext(file) == ".md" && !listed[pagePath(file)] {
			t.Errorf("docs/README.md has no list item that starts with a link to %s", file)
		}
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
}

var linkPattern = regexp.MustCompile(`^\w+[^>]* (href|src|action)="([^"]*)"`)

// TestInternalLinksResolve follows every link in the way that a browser would if the site were
// behind a proxy that adds a path prefix.
func TestInternalLinksResolve(t *testing.T) {
	testenv.SkipIfShort(t)
	s := realSite(t)
	pages := renderAll(t, s)
	for name, body := range pages {
		base := &url.URL{Path: "/prefix/" + pageURL(name)}
		for tag := range strings.SplitSeq(body, "<") {
			m := linkPattern.FindStringSubmatch(tag)
			if m == nil {
				continue
			}
			u, err := base.Parse(html.UnescapeString(m[2]))
			if err != nil {
				t.Errorf("%s: %v", base, err)
				continue
			}
			if file, ok := strings.CutPrefix(m[2], repositoryURL); ok {
				file, _, _ = strings.Cut(file, "#")
				if _, err := os.Stat("../../../" + file); err != nil {
					t.Errorf("%s links to %s, which is not in the repository", name, file)
				}
			}
			if u.Scheme != "" && m[1] == "href" || u.Path == "/prefix/" || strings.HasPrefix(u.Path, "/prefix/dashboard/") {
				continue
			}
			to, ok := strings.CutPrefix(u.Path, "/prefix/docs")
			to = strings.TrimPrefix(to, "/")
			switch target := pages[to]; {
			case !ok || target == "" && !s.hasFile(to) && to != "style.css" && to != "search":
				t.Errorf("%s refers to %s, which the node does not serve", name, m[2])
			case target != "" && u.Fragment != "" && !strings.Contains(target, ` id="`+u.Fragment+`"`):
				t.Errorf("%s links to %s, which has no such heading", name, m[2])
			}
		}
	}
}

func TestRenderPage(t *testing.T) {
	s, err := New(fstest.MapFS{
		"README.md": {Data: []byte("# Index\n## Guides\n- [A](guides/a.md)\n")},
		"guides/a.md": {Data: []byte("# A\n<!-- keywords: zebra,\n  yak -->\n## Use `max_lost`, again\n## Use `max_lost`, again\n" +
			"[up](../README.md#guides) [code](../../cli/main.go) [API](../../api/openapi.json)\n\n```go title=\"main.go\"\n```\n\n| x |\n|--:|\n")},
	}, nil, func() ([]byte, error) { return []byte("{}"), nil })
	if err != nil {
		t.Fatal(err)
	}
	got := renderAll(t, s)["guides/a"]
	for _, want := range []string{
		`id="use-max_lost-again"`, `id="use-max_lost-again-1"`, `href="../../docs#guides"`, `href="` + repositoryURL + `cli/main.go"`,
		`href="../../docs/api">API`, `class="filename">main.go<`, `align="right"`, `aria-current="page">A<`,
	} {
		if !strings.Contains(got, want) {
			t.Errorf("the page lacks %s:\n%s", want, got)
		}
	}
	if results := mustSearch(t, s, "yaks"); len(results) != maxResultsPerPage {
		t.Errorf("a search for a keyword returned %d results", len(results))
	}
}
