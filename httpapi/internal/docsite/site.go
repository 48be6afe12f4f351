package docsite

import (
	"bytes"
	_ "embed"
	"fmt"
	"io"
	"io/fs"
	"maps"
	"path"
	"slices"
	"strings"
	"sync"

	"github.com/orrery-io/orrery/httpapi/dashboard"
	"github.com/orrery-io/orrery/internal/overload/memory"
)

//go:embed style.css
var styleCSS []byte

// Site serves the documentation. It renders each page on first use and is safe for concurrent use.
type Site struct {
	fsys fs.FS
	// fileNames is the set of files in fsys.
	fileNames map[string]bool
	nav       []navGroup
	// apiFiles returns the Markdown files of the API reference, keyed by file name.
	apiFiles func() (map[string][]byte, error)
	index    func() (*searchIndex, error)

	// mu is held while a page is rendered. Rendering takes a lot of memory, so only one request may
	// render at a time.
	mu sync.Mutex
	// responses caches the body of each page and file that has been requested, keyed by name.
	// The cache cannot grow larger than the whole rendered documentation.
	responses map[string][]byte
}

// navGroup is a heading of the sidebar with its links.
type navGroup struct {
	title string
	links []navLink
}

type navLink struct{ title, name string }

// New returns a site that serves the Markdown files in fsys and an API reference. The navigation is
// built from the link lists in README.md and from apiTags.
//
// The openAPI function returns the OpenAPI document. The site does not call it until the API
// reference or the search is first used.
func New(fsys fs.FS, apiTags []string, openAPI func() ([]byte, error)) (*Site, error) {
	s := &Site{fsys: fsys, fileNames: map[string]bool{}}
	err := fs.WalkDir(fsys, ".", func(name string, d fs.DirEntry, err error) error {
		if err == nil && !d.IsDir() {
			s.fileNames[name] = true
		}
		return err
	})
	if err != nil {
		return nil, fmt.Errorf("read the documentation: %w", err)
	}

	s.responses = map[string][]byte{"style.css": slices.Concat(dashboard.Load().ThemeCSS(), styleCSS)}
	s.index = sync.OnceValues(s.buildIndex)
	s.apiFiles = sync.OnceValues(func() (map[string][]byte, error) {
		doc, err := openAPI()
		if err != nil {
			return nil, err
		}
		memory.CollectSmallHeap()
		return apiReference(doc)
	})

	readme, err := s.loadPage("README.md", io.Discard)
	if err != nil {
		return nil, err
	}
	s.nav = append(readme.linkGroups, apiNavigation(apiTags))
	s.responses["llms.txt"] = s.markdownIndex()
	return s, nil
}

// markdownIndex lists the Markdown version of each page, in the format of https://llmstxt.org. Its
// links are relative to the node's root.
func (s *Site) markdownIndex() []byte {
	index := []byte("# Orrery\n\n> Orrery is a job orchestrator in one binary. It runs background jobs, cron schedules and workflows.\n")
	for _, group := range s.nav {
		index = fmt.Appendf(index, "\n## %s\n\n", group.title)
		for _, link := range group.links {
			index = fmt.Appendf(index, "- [%s](%s.md)\n", link.title, pageURL(link.name))
		}
	}
	return index
}

// hasFile reports whether file is in the documentation or the API reference.
func (s *Site) hasFile(file string) bool {
	mayBeGenerated := isAPIReference(file) && path.Ext(file) == ".md"
	if s.fileNames[file] || !mayBeGenerated {
		return s.fileNames[file]
	}
	files, _ := s.apiFiles() // ignore the error here; the same error is reported when a user runs a search
	return files[file] != nil
}

// pageFile returns the Markdown file of a page, or "" if there is no such page.
func (s *Site) pageFile(name string) string {
	for _, file := range []string{name + ".md", path.Join(name, "README.md")} {
		if pagePath(file) == name && s.hasFile(file) {
			return file
		}
	}
	return ""
}

func (s *Site) readFile(file string) ([]byte, error) {
	if s.fileNames[file] || !isAPIReference(file) {
		return fs.ReadFile(s.fsys, file)
	}
	files, err := s.apiFiles()
	return files[file], err
}

// loadPage parses a Markdown file and writes its HTML, without the layout, to body.
func (s *Site) loadPage(file string, body io.Writer) (*page, error) {
	source, err := s.readFile(file)
	if err != nil {
		return nil, fmt.Errorf("read the documentation: %w", err)
	}

	memory.CollectSmallHeap()
	p, err := renderPage(body, file, source, s.hasFile)
	if err != nil {
		return nil, fmt.Errorf("render %s: %w", file, err)
	}
	return p, nil
}

// responseBody returns the response body for a page, which is rendered as HTML, or for a file, which is
// returned unchanged.
func (s *Site) responseBody(name string) ([]byte, error) {
	s.mu.Lock()
	defer s.mu.Unlock()

	if body, ok := s.responses[name]; ok {
		return body, nil
	}

	var body []byte
	var err error
	if file := s.pageFile(name); file != "" {
		body, err = s.pageHTML(file)
	} else {
		body, err = s.readFile(name)
	}
	if err == nil {
		s.responses[name] = body
	}
	return body, err
}

func (s *Site) pageHTML(file string) ([]byte, error) {
	var body bytes.Buffer
	p, err := s.loadPage(file, &body)
	if err != nil {
		return nil, err
	}
	return s.layoutPage(p, body.Bytes()), nil
}

// pageFiles returns the names of all Markdown files, including those of the API reference, sorted
// by page name.
func (s *Site) pageFiles() ([]string, error) {
	api, err := s.apiFiles()
	files := slices.AppendSeq(slices.Collect(maps.Keys(s.fileNames)), maps.Keys(api))
	files = slices.DeleteFunc(files, func(file string) bool { return path.Ext(file) != ".md" })
	slices.SortFunc(files, func(a, b string) int { return strings.Compare(pagePath(a), pagePath(b)) })
	return files, err
}

func (s *Site) buildIndex() (*searchIndex, error) {
	files, err := s.pageFiles()
	if err != nil {
		return nil, err
	}

	index := newSearchIndex()
	for _, file := range files {
		if file == "README.md" {
			continue // README.md only repeats the titles of other pages
		}
		p, err := s.loadPage(file, io.Discard)
		if err != nil {
			return nil, err
		}
		index.addPage(p)
	}
	return index, nil
}

// pagePath returns the URL path of a Markdown file, relative to /docs/. For a README file, the
// result is the path of its directory.
func pagePath(file string) string {
	name := strings.TrimSuffix(file, ".md")
	name = strings.TrimSuffix(name, "README")
	return strings.TrimSuffix(name, "/")
}

// pageURL returns the URL of a page or file, relative to the node's root.
func pageURL(name string) string { return path.Join("docs", name) }

// relativeRootURL returns the relative URL of the node's root, as seen from the named page. For example,
// it returns "../../" for the page "api/jobs".
func relativeRootURL(name string) string {
	return strings.Repeat("../", strings.Count(pageURL(name), "/"))
}
