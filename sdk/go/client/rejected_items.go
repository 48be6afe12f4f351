package client

import (
	"fmt"
	"maps"
	"slices"

	"github.com/orrery-io/orrery/api"
)

// ItemsRejectedError reports that the cluster rejected some jobs or runs of a request, and stored the others.
// The method that returns it also returns the outcome of every item.
type ItemsRejectedError struct {
	// Problems holds the error of each rejected item, by the item's position in the request.
	Problems map[int]*api.Problem
}

// Error counts the rejected items, and describes the first.
func (e *ItemsRejectedError) Error() string {
	text := fmt.Sprintf("the cluster rejected %d of the items, and stored the others", len(e.Problems))
	if positions := slices.Sorted(maps.Keys(e.Problems)); len(positions) > 0 {
		text += fmt.Sprintf("; item %d: %s", positions[0], e.Problems[positions[0]].Detail)
	}
	return text
}

// checkAccepted returns an ItemsRejectedError if any item has a problem.
func checkAccepted[T any](items []T, problemOf func(T) *api.Problem) error {
	problems := map[int]*api.Problem{}
	for i, item := range items {
		if problem := problemOf(item); problem != nil {
			problems[i] = problem
		}
	}
	if len(problems) == 0 {
		return nil
	}
	return &ItemsRejectedError{Problems: problems}
}
