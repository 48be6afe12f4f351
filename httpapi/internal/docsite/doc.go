// Package docsite serves the documentation at /docs: the Markdown pages of package docs, an API
// reference generated from the OpenAPI document, and a search over both.
//
// Each page, the API reference and the search index are built on first use, because building all of
// them allocates about 100 MB. All links are relative, so the site works behind a proxy that adds a
// path prefix.
//
// Main files:
//
//   - site.go: loads and caches the pages, and builds the navigation
//   - markdown.go: renders a page, rewrites its links and splits it into sections
//   - layout.go: the HTML around a page, and the search and 404 pages
//   - api_reference.go: converts the OpenAPI document to Markdown pages
//   - search.go: the index, ranking and snippets
//   - terms.go and synonyms.txt: convert text to search terms
//   - serve.go: pages, files, search results and the 404 page over HTTP
//   - moved.go: the new addresses of pages that have moved
package docsite
