package rest

import (
	"fmt"
	"net/url"
	"strconv"
	"strings"
	"time"

	"github.com/orrery-io/orrery/api/job"
)

// MaxPageItems is the largest page size that a client may request with the "limit" parameter.
const MaxPageItems = 500

// MaxPageBytes is the approximate maximum size of a page. A page that reaches this size ends even
// if it has fewer items than the client requested.
const MaxPageBytes = 1 << 20

// MaxUnindexedScanTime is the maximum time that a list request may spend scanning jobs when no
// index applies.
const MaxUnindexedScanTime = 500 * time.Millisecond

// CursorParam documents the cursor parameter. Route.Paged adds it.
var CursorParam = Param{Name: "cursor", Doc: "The next_cursor value from the previous page. Keep the filter parameters the same."}

// pageParams documents the limit and cursor parameters.
func pageParams() []Param {
	return []Param{
		{
			Name:         "limit",
			Kind:         "integer",
			DefaultValue: 50,
			Doc:          "The maximum number of items to return, from 1 to 500. A page can have fewer items even if it is not the last page.",
		},
		CursorParam,
	}
}

// PageRequest identifies a page of a list.
type PageRequest struct {
	Limit int
	// After is the last name on the previous page. AfterID and AfterNumber are its numeric forms, for a
	// list that is sorted by ID or by number.
	After       string
	AfterID     job.ID
	AfterNumber int64
	CursorScope string
}

// ParsePage parses the limit and cursor parameters for the named list.
func (q *Query) ParsePage(list string) PageRequest {
	page := PageRequest{Limit: int(q.Integer("limit", 50, 1, MaxPageItems)), CursorScope: q.CursorScope(list)}
	page.After = q.ParseNameCursor(page.CursorScope)
	id, _ := strconv.ParseUint(page.After, 10, 63) // zero for the first page, or if the cursor holds a name
	page.AfterID = job.ID(id)
	page.AfterNumber = int64(id)
	return page
}

// CursorScope returns a string that identifies a list query by its namespace, list name and filter
// parameters. A page cursor is valid only for the scope that it was issued for, so a client cannot
// reuse it with another list or filter.
func (q *Query) CursorScope(list string) string {
	filter := url.Values{}
	for name, values := range q.Values {
		switch name {
		case "cursor", "limit", "consistency", "min_index", "namespace": // these are not filters
		default:
			filter[name] = values
		}
	}
	return q.Namespace + "/" + list + "?" + filter.Encode()
}

// ParseNameCursor parses the cursor of a list that is sorted by name. It returns the last name on
// the previous page, or "" if the request is for the first page.
func (q *Query) ParseNameCursor(scope string) string {
	text, given := q.String("cursor")
	after, ok := decodeNameCursor(text, scope)
	if given && !ok {
		q.AddErrorf("invalid_cursor", "cursor",
			"is not valid for this list and these parameters; use the same parameters as for the previous page, or omit the cursor to start from the first page")
	}
	return after
}

// LinkNextPage is like LinkNextNamePage, for a list sorted by ID. Zero means that there is no next page.
func (x *Exchange) LinkNextPage(last job.ID, scope string) string {
	return x.LinkNextNumberPage(int64(last), scope)
}

// LinkNextNumberPage is like LinkNextPage, for a list whose items are numbered from 1.
func (x *Exchange) LinkNextNumberPage(last int64, scope string) string {
	if last == 0 {
		return ""
	}
	return x.LinkNextNamePage(strconv.FormatInt(last, 10), scope)
}

// LinkNextNamePage sets the Link header to the page that starts after the named item, and returns its cursor.
func (x *Exchange) LinkNextNamePage(last, scope string) string {
	cursor := EncodeNameCursor(last, scope)
	params := x.Request.URL.Query()
	params.Set("cursor", cursor)
	if x.Namespace != "" {
		params.Set("namespace", x.Namespace)
	}
	x.Header().Set("Link", "<"+x.Request.URL.EscapedPath()+"?"+params.Encode()+`>; rel="next"`)
	return cursor
}

// SetSearchTiming reports the duration of a search in the Server-Timing header, so that polling
// clients can repeat expensive searches less often.
func SetSearchTiming(x *Exchange, start time.Time) {
	x.Header().Set("Server-Timing", fmt.Sprintf("search;dur=%.1f", time.Since(start).Seconds()*1000))
}

// List returns the requested page of a list of named resources, and the cursor of the next page. The rows
// must be sorted by name. nameOf also reports whether a row belongs in the list.
func List[Row interface{ Msgsize() int }, View any](
	x *Exchange, list string, rows []Row, nameOf func(Row) (string, bool), view func(Row) View,
) (page []View, next string) {
	request := x.Query.ParsePage(list)
	page = []View{}
	last := request.After
	size := 0
	for _, row := range rows {
		rowName, listed := nameOf(row)
		if !listed || rowName <= last {
			continue
		}
		if len(page) == request.Limit || size >= MaxPageBytes {
			return page, x.LinkNextNamePage(last, request.CursorScope)
		}

		page = append(page, view(row))
		last = rowName
		size += row.Msgsize()
	}
	return page, ""
}

// NameTextParam documents the parameter that Query.NameMatcher reads.
var NameTextParam = Param{Name: "text", Doc: "List only names that contain this string, ignoring case."}

// NameMatcher returns a function that tests a name against the prefix and text parameters.
func (q *Query) NameMatcher() func(name string) bool {
	prefix := q.NonEmptyString("prefix", job.MaxNameBytes)
	text := strings.ToLower(q.NonEmptyString("text", MaxSearchTextBytes))
	return func(name string) bool {
		return strings.HasPrefix(name, prefix) && strings.Contains(strings.ToLower(name), text)
	}
}
