// Package minheap maintains a binary min-heap in a slice. The elements record their own position,
// so any of them can be moved or removed in logarithmic time. The code is in minheap.go.
package minheap
