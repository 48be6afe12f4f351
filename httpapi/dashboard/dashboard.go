package dashboard

import (
	"bytes"
	"compress/gzip"
	"crypto/sha256"
	"embed"
	"encoding/hex"
	"fmt"
	"html"
	"io/fs"
	"net/http"
	"path"
	"slices"
	"strconv"
	"strings"
	"sync"
)

//go:embed web/index.html web/*.css web/*.js web/*.svg web/lib/*.js web/pages/*.js web/vendor/*.mjs web/vendor/lazy/*.mjs
var webFiles embed.FS

// ContentSecurityPolicy is the Content-Security-Policy header of the dashboard page. It allows
// scripts and styles only if they are files served by the node itself. It also prevents strings
// from being evaluated as script or HTML.
const ContentSecurityPolicy = "default-src 'none'; script-src 'self'; style-src 'self'; img-src 'self' data:; connect-src 'self'; " +
	"base-uri 'none'; form-action 'none'; frame-ancestors 'none'; require-trusted-types-for 'script'; trusted-types 'none'"

// AssetPrefix is the URL prefix of the dashboard's static files. A file's full URL is
// /dashboard/VERSION/PATH.
const AssetPrefix = "/dashboard/"

// Site serves the dashboard's page and static files. It is safe for concurrent use.
type Site struct {
	indexPage    *asset
	assetsByPath map[string]*asset
	// contentHash is a hash of all files. It is part of each file's URL, so browsers can cache the
	// files indefinitely without mixing files from different versions of Orrery.
	contentHash string
}

// asset is a static file and its response metadata.
type asset struct {
	contentType  string
	uncompressed []byte
	// gzipped returns the gzip-compressed content, which is computed on first use.
	gzipped func() []byte
	etag    string
}

var contentTypeByExtension = map[string]string{
	".html": "text/html; charset=utf-8",
	".css":  "text/css; charset=utf-8",
	".js":   "text/javascript; charset=utf-8",
	".mjs":  "text/javascript; charset=utf-8",
	".svg":  "image/svg+xml",
}

// Load returns the embedded dashboard. It is initialized on the first call.
var Load = sync.OnceValue(func() *Site {
	s, err := loadSite(webFiles)
	if err != nil {
		panic(err) // the files are embedded, so this is a programming error
	}
	return s
})

func loadSite(files fs.FS) (*Site, error) {
	site := &Site{assetsByPath: map[string]*asset{}}
	sum := sha256.New()
	err := fs.WalkDir(files, "web", func(name string, d fs.DirEntry, err error) error {
		if err != nil || d.IsDir() {
			return err
		}
		content, err := fs.ReadFile(files, name)
		if err != nil {
			return err
		}

		name = strings.TrimPrefix(name, "web/")
		fmt.Fprintf(sum, "%s %d\n%s", name, len(content), content)
		site.assetsByPath[name], err = newAsset(name, content)
		return err
	})
	if err != nil {
		return nil, fmt.Errorf("read dashboard files: %w", err)
	}

	site.contentHash = hex.EncodeToString(sum.Sum(nil))[:12]
	index := site.assetsByPath["index.html"]
	delete(site.assetsByPath, "index.html")
	site.indexPage, err = newAsset("index.html", site.expandIndexTemplate(index.uncompressed))
	return site, err
}

func newAsset(name string, content []byte) (*asset, error) {
	a := &asset{
		contentType:  contentTypeByExtension[path.Ext(name)],
		uncompressed: content,
		etag:         fmt.Sprintf("%x", sha256.Sum256(content))[:16],
	}
	if a.contentType == "" {
		return nil, fmt.Errorf("%s: no content type is registered for this file extension", name)
	}

	a.gzipped = sync.OnceValue(func() []byte {
		var b bytes.Buffer
		z, _ := gzip.NewWriterLevel(&b, gzip.BestCompression) // the level is valid
		_, _ = z.Write(content)                               // writing to a bytes.Buffer cannot fail
		_ = z.Close()
		return b.Bytes()
	})
	return a, nil
}

// expandIndexTemplate inserts the versioned asset URL into the page. It also adds preload links for
// the modules that every page needs, so that the browser fetches them in parallel.
func (s *Site) expandIndexTemplate(page []byte) []byte {
	var modules []string
	for name := range s.assetsByPath {
		if dir := path.Dir(name); dir == "lib" || dir == "vendor" || name == "pages.js" {
			modules = append(modules, name)
		}
	}
	slices.Sort(modules)

	base := s.AssetDir()
	var preload strings.Builder
	for _, name := range modules {
		fmt.Fprintf(&preload, "<link rel=\"modulepreload\" href=\"%s/%s\">\n", base, html.EscapeString(name))
	}
	page = bytes.ReplaceAll(page, []byte("<!-- preload -->\n"), []byte(preload.String()))
	return bytes.ReplaceAll(page, []byte("{{files}}"), []byte(base))
}

// ServeIndexPage serves the dashboard's HTML page.
func (s *Site) ServeIndexPage(w http.ResponseWriter, r *http.Request) {
	h := w.Header()
	h.Set("Content-Security-Policy", ContentSecurityPolicy)
	h.Set("Referrer-Policy", "no-referrer")
	h.Set("Cross-Origin-Opener-Policy", "same-origin")
	h.Set("Cache-Control", "no-cache")
	s.indexPage.serve(w, r)
}

// ServeAsset serves the named static file and reports whether it exists. During a rolling upgrade,
// a browser may load the page from one node and request its files from a node with a different
// version. That node serves its own version of the file, with caching disabled.
func (s *Site) ServeAsset(w http.ResponseWriter, r *http.Request, version, name string) bool {
	a := s.assetsByPath[name]
	if a == nil {
		return false
	}

	h := w.Header()
	h.Set("Cross-Origin-Resource-Policy", "same-origin")
	h.Set("Cache-Control", "no-store")
	if version == s.contentHash {
		h.Set("Cache-Control", "public, max-age=31536000, immutable")
	}
	a.serve(w, r)
	return true
}

func (a *asset) serve(w http.ResponseWriter, r *http.Request) {
	header := w.Header()
	header.Set("Content-Type", a.contentType)
	header.Add("Vary", "Accept-Encoding")

	body, tag := a.uncompressed, a.etag
	if acceptsGzip(r.Header.Get("Accept-Encoding")) {
		header.Set("Content-Encoding", "gzip")
		body, tag = a.gzipped(), a.etag+"-gzip"
	}

	header.Set("ETag", strconv.Quote(tag))
	if strings.Contains(r.Header.Get("If-None-Match"), strconv.Quote(tag)) {
		header.Del("Content-Type")
		header.Del("Content-Encoding")
		w.WriteHeader(http.StatusNotModified)
		return
	}

	header.Set("Content-Length", strconv.Itoa(len(body)))
	w.WriteHeader(http.StatusOK)
	if r.Method != http.MethodHead {
		_, _ = w.Write(body)
	}
}

// acceptsGzip reports whether an Accept-Encoding header allows gzip.
func acceptsGzip(header string) bool {
	for encoding := range strings.SplitSeq(header, ",") {
		name, weight, _ := strings.Cut(encoding, ";")
		if strings.TrimSpace(name) == "gzip" {
			weight = strings.ReplaceAll(weight, " ", "")
			// A weight of zero, written as "q=0" or "q=0.000", refuses the encoding.
			isZero := weight != "" && strings.Trim(strings.TrimPrefix(weight, "q="), "0.") == ""
			return !isZero
		}
	}
	return false
}
