package minheap

// Position records where an element is in its heap. Embed it in the element's struct. The zero
// value means that the element is not in a heap.
type Position struct {
	indexPlusOne int // zero if the element is not in a heap
}

// InHeap reports whether the element is in a heap.
func (p *Position) InHeap() bool { return p.indexPlusOne > 0 }

func (p *Position) position() *Position { return p }

// element is a pointer to a struct that embeds Position.
type element interface{ position() *Position }

// Put inserts x, or moves it to its correct position if it is already in the heap. All calls for
// one heap must pass the same ordering.
func Put[S ~[]E, E element](h *S, x E, less func(a, b E) bool) {
	if p := x.position(); p.InHeap() {
		siftDown(*h, siftUp(*h, p.indexPlusOne-1, less), less)
		return
	}
	*h = append(*h, x)
	siftUp(*h, len(*h)-1, less)
}

// Remove deletes x from the heap. It does nothing if x is not in a heap.
func Remove[S ~[]E, E element](h *S, x E, less func(a, b E) bool) {
	p := x.position()
	if !p.InHeap() {
		return
	}

	elements := *h
	i := p.indexPlusOne - 1
	last := len(*h) - 1
	p.indexPlusOne = 0
	elements[i] = elements[last]
	clear(elements[last:])
	*h = elements[:last]
	if i < last {
		siftDown(*h, siftUp(*h, i, less), less)
	}
}

// siftUp moves element i toward the root and returns its new index.
func siftUp[E element](s []E, i int, less func(a, b E) bool) int {
	x := s[i]
	for i > 0 {
		parent := (i - 1) / 2
		if !less(x, s[parent]) {
			break
		}
		s[i] = s[parent]
		s[i].position().indexPlusOne = i + 1
		i = parent
	}
	s[i] = x
	x.position().indexPlusOne = i + 1
	return i
}

// siftDown moves element i toward the leaves.
func siftDown[E element](s []E, i int, less func(a, b E) bool) {
	x := s[i]
	for child := 2*i + 1; child < len(s); child = 2*i + 1 {
		if right := child + 1; right < len(s) && less(s[right], s[child]) {
			child = right
		}
		if !less(s[child], x) {
			break
		}
		s[i] = s[child]
		s[i].position().indexPlusOne = i + 1
		i = child
	}
	s[i] = x
	x.position().indexPlusOne = i + 1
}
