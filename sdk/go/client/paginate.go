package client

import (
	"context"
	"iter"
	"maps"
	"net/url"
	"strconv"
)

// maxPageSize is the largest page size that every list accepts.
const maxPageSize = 500

// fetchAll returns the items of all pages of a list.
func fetchAll[Page, T any](ctx context.Context, c *Client, r request, contents func(*Page) ([]T, string)) ([]T, error) {
	items := []T{}
	for item, err := range paginate(ctx, c, r, 0, maxPageSize, contents) {
		if err != nil {
			return nil, err
		}
		items = append(items, item)
	}
	return items, nil
}

// paginate returns an iterator over a paginated list. The limit argument is the maximum number of
// items to yield, or zero for all items. The size argument is the page size, which defaults to 100.
// The contents function returns a page's items and the next cursor, which is empty
// after the last page.
func paginate[Page, T any](ctx context.Context, c *Client, r request, limit, size int, contents func(*Page) ([]T, string)) iter.Seq2[T, error] {
	return func(yield func(T, error) bool) {
		q := url.Values{}
		maps.Copy(q, r.query) // copy, so that the iterator can be used more than once
		if size <= 0 {
			size = 100
		}
		for left := limit; ; {
			ask := size
			if limit > 0 {
				ask = min(size, left)
			}
			q.Set("limit", strconv.Itoa(ask))
			page, err := fetch[Page](ctx, c, get(r.path, q))
			if err != nil {
				var none T
				yield(none, err)
				return
			}
			items, cursor := contents(page)
			for _, x := range items {
				if !yield(x, nil) {
					return
				}
			}
			left -= len(items)
			if cursor == "" || limit > 0 && left <= 0 {
				return
			}
			q.Set("cursor", cursor)
		}
	}
}
