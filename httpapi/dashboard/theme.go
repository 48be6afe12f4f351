package dashboard

import (
	"bytes"
	"regexp"
	"strings"
)

var rootRulePattern = regexp.MustCompile(`(?ms)^:root[^{]*\{.*?^\}\n`)

// ThemeCSS returns the CSS rules that define the dashboard's colors and fonts as variables, for
// other pages that should look the same.
func (s *Site) ThemeCSS() []byte {
	return bytes.Join(rootRulePattern.FindAll(s.assetsByPath["style.css"].uncompressed, -1), nil)
}

// AssetDir returns the URL path under which the dashboard's static files are served. The path is
// relative to the node's base URL.
func (s *Site) AssetDir() string {
	return strings.TrimPrefix(AssetPrefix, "/") + s.contentHash
}
