package rest

import (
	"cmp"
	"mime"
	"net/http"
	"slices"
	"strconv"
	"strings"
)

// Media types of request and response bodies.
const (
	MediaJSON       = "application/json"
	MediaNDJSON     = "application/x-ndjson"
	MediaSSE        = "text/event-stream"
	MediaText       = "text/plain"
	MediaBinary     = "application/octet-stream"
	MediaYAML       = "application/yaml"
	MediaMergePatch = "application/merge-patch+json" // RFC 7396
)

// CheckContentType returns the media type of the request body, or a 415 error if it is not one of
// the given types.
func CheckContentType(r *http.Request, want ...string) (string, error) {
	got := r.Header.Get("Content-Type")
	if encoding := r.Header.Get("Content-Encoding"); encoding != "" && encoding != "identity" {
		return "", errUnsupportedEncoding(encoding)
	}
	if slices.Contains(want, got) {
		return got, nil
	}

	media, params, err := mime.ParseMediaType(got)
	if media == "application/ndjson" || media == "application/jsonl" {
		media = MediaNDJSON
	}
	isUTF8 := strings.EqualFold(cmp.Or(params["charset"], "utf-8"), "utf-8")
	if err != nil || !slices.Contains(want, media) || !isUTF8 {
		return "", errUnsupportedMediaType(got, want)
	}
	return media, nil
}

// Negotiate returns the media type in offers that best matches the Accept header, or a 406
// error if none is acceptable. The first offer is the default.
func (x *Exchange) Negotiate(offers ...string) (string, error) {
	lines := x.Request.Header["Accept"]
	if len(lines) == 0 {
		return offers[0], nil
	}
	if len(lines) == 1 && (lines[0] == "*/*" || lines[0] == offers[0]) {
		return offers[0], nil
	}

	best, bestQuality := "", 0.0
	for _, offer := range offers {
		if quality := qualityOf(offer, lines); quality > bestQuality {
			best, bestQuality = offer, quality
		}
	}
	if best == "" {
		return "", errNotAcceptable(offers)
	}
	return best, nil
}

// qualityOf returns the quality value of the most specific media range that matches offer, or 0 if none does.
func qualityOf(offer string, acceptLines []string) (quality float64) {
	bestSpecificity := -1
	for _, line := range acceptLines {
		for part := range strings.SplitSeq(line, ",") {
			media, weight := parseMediaRange(part)
			if specificity := mediaSpecificity(media, offer); specificity > bestSpecificity {
				quality, bestSpecificity = weight, specificity
			}
		}
	}
	return quality
}

// parseMediaRange splits a media range such as "text/html;q=0.8" into its media type and quality
// value.
func parseMediaRange(part string) (media string, quality float64) {
	media, params, _ := strings.Cut(part, ";")
	quality = 1
	for p := range strings.SplitSeq(params, ";") {
		name, value, _ := strings.Cut(strings.TrimSpace(p), "=")
		if strings.EqualFold(name, "q") {
			if q, err := strconv.ParseFloat(value, 64); err == nil && q >= 0 && q <= 1 {
				quality = q
			}
		}
	}
	return strings.ToLower(strings.TrimSpace(media)), quality
}

// mediaSpecificity returns how specifically a media range matches offer:
//   - 2 for an exact match.
//   - 1 if only the subtype is a wildcard.
//   - 0 if the range matches every media type.
//   - -1 for no match.
func mediaSpecificity(media, offer string) int {
	switch {
	case media == offer:
		return 2
	case media == "*/*":
		return 0
	case strings.HasSuffix(media, "/*") && strings.HasPrefix(offer, media[:len(media)-1]):
		return 1
	}
	return -1
}
