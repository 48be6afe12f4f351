package syncmap

import "sync"

// Map behaves like [sync.Map]. The zero value is an empty map.
type Map struct {
	once  sync.Once
	inner innerMap
}

type innerMap interface {
	Load(key any) (any, bool)
	LoadOrStore(key, value any) (any, bool)
	LoadAndDelete(key any) (any, bool)
	Store(key, value any)
	Delete(key any)
	Range(yield func(key, value any) bool)
}

// get must not be inlined, because its callers would then reach sync.Map.
//
//go:noinline
func (m *Map) get() innerMap {
	m.once.Do(func() { m.inner = new(sync.Map) })
	return m.inner
}

// Load calls [sync.Map.Load].
func (m *Map) Load(key any) (value any, ok bool) { return m.get().Load(key) }

// LoadOrStore calls [sync.Map.LoadOrStore].
func (m *Map) LoadOrStore(key, value any) (actual any, loaded bool) {
	return m.get().LoadOrStore(key, value)
}

// LoadAndDelete calls [sync.Map.LoadAndDelete].
func (m *Map) LoadAndDelete(key any) (value any, loaded bool) { return m.get().LoadAndDelete(key) }

// Store calls [sync.Map.Store].
func (m *Map) Store(key, value any) { m.get().Store(key, value) }

// Delete calls [sync.Map.Delete].
func (m *Map) Delete(key any) { m.get().Delete(key) }

// Range calls [sync.Map.Range].
func (m *Map) Range(yield func(key, value any) bool) { m.get().Range(yield) }
