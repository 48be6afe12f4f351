package docsite

import (
	"cmp"
	"fmt"
	"html"
	"io"
	"net/url"
	"path"
	"strings"

	"github.com/yuin/goldmark"
	"github.com/yuin/goldmark/ast"
	"github.com/yuin/goldmark/extension"
	"github.com/yuin/goldmark/parser"
	goldmarkhtml "github.com/yuin/goldmark/renderer/html"
	"github.com/yuin/goldmark/text"
	"github.com/yuin/goldmark/util"

	"github.com/orrery-io/orrery/internal/text/lazyregexp"
)

// repositoryURL is the base URL for links to files that are not embedded in the binary.
const repositoryURL = "https://github.com/orrery-io/orrery/blob/main/"

var (
	keywordsPattern   = lazyregexp.New(`(?s)^\s*<!--\s*keywords:(.*?)-->`)
	fileTitlePattern  = lazyregexp.New(`\btitle="([^"]+)"`)
	anchorPunctuation = lazyregexp.New(`[^\p{L}\p{N} _-]`)
)

// page is the structure and text of a Markdown file.
type page struct {
	title string
	// contents lists the second- and third-level headings.
	contents []*section

	name     string
	keywords []string
	sections []*section
	// linkGroups holds the links for the sidebar, with one group for each second-level heading. A
	// link is included if it points to a page and is the first thing in a list item.
	linkGroups []navGroup
}

// section is a heading and the plain text up to the next heading.
type section struct {
	heading, anchor string
	level           int
	keywords        []string
	// The section's prose (text) is stored separately from its code blocks (code), so that search
	// snippets can prefer prose.
	text, code []byte
}

// pageBuilder collects the sections and links of a page while it walks the syntax tree.
type pageBuilder struct {
	*page
	file    string
	source  []byte
	hasFile func(file string) bool
	anchors map[string]int
	// codeBlocks maps a code block to the file name in its title. Blocks without a file name have
	// no entry.
	codeBlocks map[ast.Node]string
}

// renderPage writes the HTML of a Markdown file to body. Raw HTML is allowed because the pages are
// part of the program.
func renderPage(body io.Writer, file string, source []byte, hasFile func(string) bool) (*page, error) {
	// Align table cells with the align attribute. The default method uses style attributes,
	// which the content security policy blocks.
	tables := extension.NewTable(extension.WithTableCellAlignMethod(extension.TableCellAlignAttribute))
	md := goldmark.New(
		goldmark.WithExtensions(tables, extension.Strikethrough),
		goldmark.WithRendererOptions(goldmarkhtml.WithUnsafe()),
	)
	if isAPIReference(pagePath(file)) {
		md.Parser().AddOptions(parser.WithHeadingAttribute()) // let headings set their own anchors; the API reference uses operation IDs
	}

	b := pageBuilder{
		page:       &page{name: pagePath(file), sections: []*section{{}}},
		file:       file,
		source:     source,
		hasFile:    hasFile,
		anchors:    map[string]int{},
		codeBlocks: map[ast.Node]string{},
	}
	doc := md.Parser().Parse(text.NewReader(b.source))
	if err := ast.Walk(doc, b.visit); err != nil {
		return nil, err
	}

	// Put each titled code block's file name above it. This changes the tree, so it follows the walk.
	for block, name := range b.codeBlocks {
		caption := ast.NewParagraph()
		caption.SetAttributeString("class", []byte("filename"))
		caption.AppendChild(caption, ast.NewString([]byte(name)))
		block.Parent().InsertBefore(block.Parent(), block, caption)
	}

	if err := md.Renderer().Render(body, b.source, doc); err != nil {
		return nil, err
	}
	b.title = cmp.Or(b.title, b.name)
	return b.page, nil
}

func (b *pageBuilder) visit(n ast.Node, entering bool) (ast.WalkStatus, error) {
	if !entering {
		return ast.WalkContinue, nil
	}

	current := b.sections[len(b.sections)-1]
	switch n := n.(type) {
	case *ast.Heading:
		b.addHeading(n)
	case *ast.Link:
		b.addToLinkGroup(n)
		n.Destination = b.rewriteLink(n.Destination)
	case *ast.Image:
		n.Destination = b.rewriteLink(n.Destination)
	case *ast.HTMLBlock:
		b.addKeywords(current, n)
	case *ast.FencedCodeBlock:
		current.code = appendWords(current.code, string(n.Lines().Value(b.source)))
		if n.Info != nil {
			if m := fileTitlePattern().FindSubmatch(n.Info.Value(b.source)); m != nil {
				b.codeBlocks[n] = string(m[1])
			}
		}
	default:
		hasInlineText := n.Type() == ast.TypeBlock && n.HasChildren() && n.FirstChild().Type() == ast.TypeInline
		if hasInlineText {
			current.text = appendWords(current.text, plainText(n, b.source))
		}
	}
	return ast.WalkContinue, nil
}

// addKeywords adds the keywords of an HTML comment to the section. Those under the title also apply to the page.
func (b *pageBuilder) addKeywords(current *section, n *ast.HTMLBlock) {
	raw := n.Lines().Value(b.source)
	if n.HasClosure() {
		raw = append(raw, n.ClosureLine.Value(b.source)...)
	}

	if m := keywordsPattern().FindSubmatch(raw); m != nil {
		current.keywords = append(current.keywords, strings.Split(string(m[1]), ",")...)
		if current.level <= 1 {
			b.keywords = current.keywords
		}
	}
}

func appendWords(dst []byte, s string) []byte {
	for word := range strings.FieldsSeq(s) {
		dst = append(append(dst, word...), ' ')
	}
	return dst
}

func (s *section) fullText() string { return string(s.text) + string(s.code) }

// addHeading starts a section and gives it the same anchor that GitHub generates for the heading.
func (b *pageBuilder) addHeading(n *ast.Heading) {
	sec := &section{heading: plainText(n, b.source), level: n.Level}
	words := anchorPunctuation().ReplaceAllString(sec.heading, "")
	sec.anchor = strings.ReplaceAll(strings.ToLower(words), " ", "-")
	if id, ok := n.AttributeString("id"); ok {
		sec.anchor = fmt.Sprintf("%s", id)
	}
	// Like GitHub, number the repetitions of an anchor: "name", "name-1", "name-2".
	b.anchors[sec.anchor]++
	if b.anchors[sec.anchor] > 1 {
		sec.anchor = fmt.Sprintf("%s-%d", sec.anchor, b.anchors[sec.anchor]-1)
	}
	n.SetAttributeString("id", []byte(sec.anchor))

	b.sections = append(b.sections, sec)
	switch n.Level {
	case 1:
		b.title = cmp.Or(b.title, sec.heading)
	case 2, 3:
		b.contents = append(b.contents, sec)
	}
}

// addToLinkGroup adds the link n to the navigation group for the current heading. It ignores n
// unless n starts a list item and points to another page.
func (b *pageBuilder) addToLinkGroup(n *ast.Link) {
	file, _, ok := b.resolveLink(n.Destination)
	isPage := ok && b.hasFile(file) && path.Ext(file) == ".md"
	if !isPage || n.PreviousSibling() != nil || n.Parent().Parent().Kind() != ast.KindListItem {
		return
	}

	// The group's title is the latest second-level heading, or the page's title if there is none yet.
	title := b.title
	for _, s := range b.contents {
		if s.level == 2 {
			title = s.heading
		}
	}

	if len(b.linkGroups) == 0 || b.linkGroups[len(b.linkGroups)-1].title != title {
		b.linkGroups = append(b.linkGroups, navGroup{title: title})
	}
	group := &b.linkGroups[len(b.linkGroups)-1]
	group.links = append(group.links, navLink{title: plainText(n, b.source), name: pagePath(file)})
}

// resolveLink returns the path of the file that a relative link points to. The returned path is
// relative to the docs directory.
func (b *pageBuilder) resolveLink(destination []byte) (file, fragment string, ok bool) {
	link, err := url.Parse(string(destination))
	if err != nil || link.Scheme+link.Host != "" || link.Path == "" {
		return "", "", false
	}

	if link.Fragment != "" {
		fragment = "#" + link.Fragment
	}
	file = strings.TrimPrefix(path.Join(path.Dir(b.file), link.Path), "../docs/")
	if fromRoot, ok := strings.CutPrefix(link.Path, "/docs/"); ok {
		file = fromRoot
	}
	if readme := path.Join(file, "README.md"); b.hasFile(readme) {
		file = readme
	}
	return file, fragment, true
}

// rewriteLink converts a link that works on GitHub to one that works on the site.
func (b *pageBuilder) rewriteLink(destination []byte) []byte {
	file, fragment, ok := b.resolveLink(destination)
	switch {
	case !ok:
		return destination
	case file == "../api/openapi.json":
		return []byte(relativeRootURL(b.name) + pageURL("api"))
	case !b.hasFile(file):
		return []byte(repositoryURL + path.Join("docs", file) + fragment)
	case path.Ext(file) == ".md":
		file = pagePath(file)
	}
	return []byte(relativeRootURL(b.name) + pageURL(file) + fragment)
}

// plainText returns the text of a node's inline children, without markup.
func plainText(n ast.Node, source []byte) string {
	var b strings.Builder
	for child := n.FirstChild(); child != nil; child = child.NextSibling() {
		t, ok := child.(*ast.Text)
		switch {
		case !ok:
			b.WriteString(plainText(child, source))
		case t.IsRaw():
			b.Write(t.Value(source))
		default:
			b.WriteString(html.UnescapeString(string(util.UnescapePunctuations(t.Value(source)))))
		}
		if ok && (t.SoftLineBreak() || t.HardLineBreak()) {
			b.WriteByte(' ')
		}
	}
	return b.String()
}
