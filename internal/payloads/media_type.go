package payloads

import (
	"mime"
	"strings"
)

// IsJSONContentType reports whether the value of a Content-Type header declares JSON.
func IsJSONContentType(header string) bool {
	mediaType, _, _ := mime.ParseMediaType(header) // an invalid parameter still leaves the type
	return mediaType == "application/json" || strings.HasSuffix(mediaType, "+json")
}
