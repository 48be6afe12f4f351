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
var embedded embed.FS

// Policy is the Content-Security-Policy of the page: script and style come from the node
// alone, as files, and no text becomes script.
const Policy = "default-src 'none'; script-src 'self'; style-src 'self'; img-src 'self' data:; connect-src 'self'; " +
	"base-uri 'none'; form-action 'none'; frame-ancestors 'none'; require-trusted-types-for 'script'; trusted-types 'none'"

// Files is where the files of the page are served; a version and a path follow.
const Files = "/dashboard/"

// Site is the page with its files, as they are sent. It is safe for concurrent use.
type Site struct {
	index *file
	files map[string]*file
	// version names all of the files together. It stands in their addresses, so a browser may keep them for
	// ever, and never mixes those of two versions of the program.
	version string
}

// file is one file with all that is sent with it.
type file struct {
	kind  string
	plain []byte
	// packed returns plain compressed, which is done when the file is first asked for.
	packed func() []byte
	tag    string
}

// types are those of the files, by how their names end.
var types = map[string]string{
	".html": "text/html; charset=utf-8",
	".css":  "text/css; charset=utf-8",
	".js":   "text/javascript; charset=utf-8",
	".mjs":  "text/javascript; charset=utf-8",
	".svg":  "image/svg+xml",
}

// Load returns the dashboard that is in the binary. The work is done at the first call.
var Load = sync.OnceValue(func() *Site {
	s, err := load(embedded)
	if err != nil {
		panic(err) // the files are part of the program
	}
	return s
})

func load(from fs.FS) (*Site, error) {
	s := &Site{files: map[string]*file{}}
	sum := sha256.New()
	err := fs.WalkDir(from, "web", func(name string, d fs.DirEntry, err error) error {
		if err != nil || d.IsDir() {
			return err
		}
		content, err := fs.ReadFile(from, name)
		if err != nil {
			return err
		}
		name = strings.TrimPrefix(name, "web/")
		fmt.Fprintf(sum, "%s %d\n%s", name, len(content), content)
		s.files[name], err = newFile(name, content)
		return err
	})
	if err != nil {
		return nil, fmt.Errorf("read the dashboard: %w", err)
	}
	s.version = hex.EncodeToString(sum.Sum(nil))[:12]
	index := s.files["index.html"]
	delete(s.files, "index.html")
	s.index, err = newFile("index.html", s.fill(index.plain))
	return s, err
}

func newFile(name string, content []byte) (*file, error) {
	f := &file{kind: types[path.Ext(name)], plain: content, tag: fmt.Sprintf("%x", sha256.Sum256(content))[:16]}
	if f.kind == "" {
		return nil, fmt.Errorf("%s: files of this kind have no type", name)
	}
	f.packed = sync.OnceValue(func() []byte {
		var b bytes.Buffer
		z := gzip.NewWriter(&b)
		_, _ = z.Write(content) // a buffer takes everything
		_ = z.Close()
		return b.Bytes()
	})
	return f, nil
}

// fill puts into the page where its files are, and names those that every page needs, so that the browser asks
// for them at once instead of one after the other.
func (s *Site) fill(page []byte) []byte {
	var first []string
	for name := range s.files {
		if dir := path.Dir(name); dir == "lib" || dir == "vendor" || name == "pages.js" {
			first = append(first, name)
		}
	}
	slices.Sort(first)
	base := strings.TrimPrefix(Files, "/") + s.version
	var preload strings.Builder
	for _, name := range first {
		fmt.Fprintf(&preload, "<link rel=\"modulepreload\" href=\"%s/%s\">\n", base, html.EscapeString(name))
	}
	page = bytes.ReplaceAll(page, []byte("<!-- preload -->\n"), []byte(preload.String()))
	return bytes.ReplaceAll(page, []byte("{{files}}"), []byte(base))
}

// ServePage answers with the page.
func (s *Site) ServePage(w http.ResponseWriter, r *http.Request) {
	h := w.Header()
	h.Set("Content-Security-Policy", Policy)
	h.Set("Referrer-Policy", "no-referrer")
	h.Set("Cross-Origin-Opener-Policy", "same-origin")
	h.Set("Cache-Control", "no-cache")
	s.index.serve(w, r)
}

// ServeFile answers with one of the files, and reports whether there is one of that name. Another version than this
// node's is asked for while nodes are upgraded one by one: that gets what there is, and doesn't keep it.
func (s *Site) ServeFile(w http.ResponseWriter, r *http.Request, version, name string) bool {
	f := s.files[name]
	if f == nil {
		return false
	}
	h := w.Header()
	h.Set("Cross-Origin-Resource-Policy", "same-origin")
	h.Set("Cache-Control", "no-store")
	if version == s.version {
		h.Set("Cache-Control", "public, max-age=31536000, immutable")
	}
	f.serve(w, r)
	return true
}

func (f *file) serve(w http.ResponseWriter, r *http.Request) {
	h := w.Header()
	h.Set("Content-Type", f.kind)
	h.Add("Vary", "Accept-Encoding")
	body, tag := f.plain, f.tag
	if takesGzip(r.Header.Get("Accept-Encoding")) {
		h.Set("Content-Encoding", "gzip")
		body, tag = f.packed(), f.tag+"-gzip"
	}
	h.Set("ETag", strconv.Quote(tag))
	if strings.Contains(r.Header.Get("If-None-Match"), strconv.Quote(tag)) {
		h.Del("Content-Type")
		h.Del("Content-Encoding")
		w.WriteHeader(http.StatusNotModified)
		return
	}
	h.Set("Content-Length", strconv.Itoa(len(body)))
	w.WriteHeader(http.StatusOK)
	if r.Method != http.MethodHead {
		_, _ = w.Write(body)
	}
}

// takesGzip reports whether an Accept-Encoding header allows gzip.
func takesGzip(header string) bool {
	for one := range strings.SplitSeq(header, ",") {
		name, weight, _ := strings.Cut(one, ";")
		if strings.TrimSpace(name) == "gzip" {
			weight = strings.ReplaceAll(weight, " ", "")
			return strings.Trim(strings.TrimPrefix(weight, "q="), "0.") != "" || weight == ""
		}
	}
	return false
}
