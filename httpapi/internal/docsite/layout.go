package docsite

import (
	"bytes"
	"fmt"
	"html"
	"slices"

	"github.com/orrery-io/orrery/httpapi/dashboard"
)

// pageHeaderFormat is the format string for the start of a page. Its arguments are the title, the
// relative URL of the node's root, the URL of the dashboard's files and the search query.
const pageHeaderFormat = `<!doctype html>
<html lang="en">
<head>
<meta charset="utf-8">
<meta name="viewport" content="width=device-width, initial-scale=1">
<meta name="color-scheme" content="light dark">
<title>%[1]s · Orrery</title>
<link rel="icon" href="%[3]s/icon.svg" type="image/svg+xml">
<link rel="stylesheet" href="%[2]sdocs/style.css">
<script type="module" src="%[3]s/lib/theme.js"></script>
</head>
<body>
<header>
<a class="brand" href="%[2]sdocs"><img src="%[3]s/icon.svg" alt="" width="22" height="22">Orrery docs</a>
<form action="%[2]sdocs/search" role="search">
<input type="search" name="q" value="%[4]s" maxlength="200" placeholder="Search the documentation" aria-label="Search the documentation">
</form>
<a class="menu" href="#site-navigation">Menu</a>
<a href="%[2]s./">Dashboard</a>
</header>
<main>
`

// pageWriter builds an HTML page. It does not use html/template, because that package stops the
// linker from removing unused methods. Keeping those methods would add megabytes to the binary.
type pageWriter struct {
	buf bytes.Buffer
	// root is the relative URL of the node's root.
	root string
}

func newPageWriter(root, title, query string) *pageWriter {
	w := &pageWriter{root: root}
	w.writeHTMLf(pageHeaderFormat, title, root, root+dashboard.Load().AssetDir(), query)
	return w
}

// writeHTMLf writes formatted HTML. It escapes the arguments but not the format string, so the format
// string must be a constant.
func (w *pageWriter) writeHTMLf(format string, args ...string) {
	escaped := make([]any, len(args))
	for i, arg := range args {
		escaped[i] = html.EscapeString(arg)
	}
	fmt.Fprintf(&w.buf, format, escaped...)
}

func (s *Site) layoutPage(p *page, body []byte) []byte {
	w := newPageWriter(relativeRootURL(p.name), p.title, "")
	w.buf.Write(body)
	w.writeHTMLf(`<p><a href="%s">View as Markdown</a></p></main>`, w.root+pageURL(s.pageFile(p.name)))

	if len(p.contents) > 0 {
		w.writeHTMLf(`<nav class="contents" aria-label="On this page"><strong>On this page</strong>`)
		for _, c := range p.contents {
			w.writeHTMLf(`<a class="level%s" href="#%s">%s</a>`, fmt.Sprint(c.level), c.anchor, c.heading)
		}
		w.writeHTMLf("</nav>\n")
	}
	return w.finishWithSidebar(s.nav, p.name)
}

func (s *Site) layoutSearch(root, query string, results []searchResult) []byte {
	w := newPageWriter(root, "Search", query)
	w.writeHTMLf("<h1>Search</h1>")
	if query == "" {
		w.writeHTMLf("<p>Enter a question or a few words in the search box.</p>")
	} else if len(results) == 0 {
		w.writeHTMLf(`<p>No page matches “%s”. Try other words, or browse the <a href="%sdocs">index</a>.</p>`, query, root)
	}
	w.writeResults(results)
	return w.finishWithSidebar(s.nav, "")
}

func (s *Site) layoutNotFound(root string, suggestions []searchResult) []byte {
	w := newPageWriter(root, "Page not found", "")
	w.writeHTMLf(`<h1>Page not found</h1><p>There is no page at this address. Use the search box or the <a href="%sdocs">index</a>.</p>`, root)
	if len(suggestions) > 0 {
		w.writeHTMLf("<p>You may be looking for:</p>")
	}
	w.writeResults(suggestions)
	return w.finishWithSidebar(s.nav, "")
}

// writeResults writes a list of search results and closes the page's <main> element.
func (w *pageWriter) writeResults(results []searchResult) {
	w.writeHTMLf(`<ol class="results">`)
	for _, r := range results {
		w.writeHTMLf(`<li><a href="%s">%s</a><small>/%s</small><p>`, w.root+r.url, r.title, r.url)
		for _, part := range r.snippet {
			if part.match {
				w.writeHTMLf("<mark>%s</mark>", part.text)
			} else {
				w.writeHTMLf("%s", part.text)
			}
		}
		for _, s := range r.more {
			w.writeHTMLf(`<a href="%s">%s</a>`, w.root+sectionURL(r.page, s), s.heading)
		}
		w.writeHTMLf("</p></li>\n")
	}
	w.writeHTMLf("</ol></main>\n")
}

// finishWithSidebar writes the sidebar and returns the complete page. In the sidebar, only the group that
// contains the current page is expanded.
func (w *pageWriter) finishWithSidebar(nav []navGroup, current string) []byte {
	expanded := max(0, slices.IndexFunc(nav, func(g navGroup) bool {
		return slices.ContainsFunc(g.links, func(l navLink) bool { return l.name == current })
	}))
	if isAPIReference(current) {
		expanded = len(nav) - 1 // the API reference is the last group
	}

	w.writeHTMLf(`<nav id="site-navigation" aria-label="Documentation">`)
	for i, group := range nav {
		if i == expanded {
			w.writeHTMLf("<details open>")
		} else {
			w.writeHTMLf("<details>")
		}
		w.writeHTMLf("<summary>%s</summary>\n", group.title)
		for _, link := range group.links {
			w.writeHTMLf(`<a href="%s"`, w.root+pageURL(link.name))
			if link.name == current {
				w.writeHTMLf(` aria-current="page"`)
			}
			w.writeHTMLf(">%s</a>\n", link.title)
		}
		w.writeHTMLf("</details>\n")
	}
	w.writeHTMLf("</nav>\n</body>\n</html>\n")
	return bytes.Clone(w.buf.Bytes())
}
