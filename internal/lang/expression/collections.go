package expression

import (
	"cmp"
	"slices"

	"cel.dev/cel-go/common/types"
	"cel.dev/cel-go/common/types/ref"
	"cel.dev/cel-go/common/types/traits"
)

// maxListLength limits the length of the lists that split(), range(), flatten() and
// regex.extractAll() return.
const maxListLength = 200_000

func toList[T any](elements []T) ref.Val { return types.DefaultTypeAdapter.NativeToValue(elements) }

// elementsOrKeys returns the elements of a list or the keys of a map.
func elementsOrKeys(v ref.Val) []ref.Val {
	elements := make([]ref.Val, 0, elementCount(v))
	for it := v.(traits.Iterable).Iterator(); it.HasNext() == types.True; {
		elements = append(elements, it.Next())
	}
	return elements
}

// copyIfList replaces a list, which may be a view of other lists, with a flat copy.
func copyIfList(v ref.Val) ref.Val {
	if _, ok := v.(traits.Lister); ok {
		return toList(elementsOrKeys(v))
	}
	return v
}

func builtinWithCopy(c call) ref.Val { return copyIfList(c.callBuiltin()) }

func celRange(c call) ref.Val {
	n, ok := c.args[0].(types.Int)
	if !ok || n < 0 || n > maxListLength {
		return types.NewErr("range(%s): the argument must be an integer from 0 to %d", valueExcerpt(c.args[0]), maxListLength)
	}
	numbers := make([]int64, n)
	for i := range numbers {
		numbers[i] = int64(i)
	}
	return toList(numbers)
}

func celFlatten(c call) ref.Val {
	var flat []ref.Val
	for _, x := range elementsOrKeys(c.args[0]) {
		if _, ok := x.(traits.Lister); ok {
			flat = append(flat, elementsOrKeys(x)...)
		} else {
			flat = append(flat, x)
		}
		if len(flat) > maxListLength {
			return types.NewErr("flatten() would return more than %d values", maxListLength)
		}
	}
	return toList(flat)
}

func celUnique(c call) ref.Val {
	var unique []ref.Val
	seen := make(map[string]bool)
	for _, x := range elementsOrKeys(c.args[0]) {
		key, err := appendValue(nil, x, 0)
		if err != nil {
			return types.NewErr("unique() failed: %v", err)
		}
		if !seen[string(key)] {
			seen[string(key)] = true
			unique = append(unique, x)
		}
	}
	return toList(unique)
}

// celSort performs a stable sort. The call's first argument is the list to sort, and its last
// argument is a list with one sort key for each element. The CEL function sort() has only one
// argument, so each element is its own key.
func celSort(c call) ref.Val {
	values, keys := elementsOrKeys(c.args[0]), elementsOrKeys(c.args[len(c.args)-1])
	positions := make([]int, len(keys))
	for i, key := range keys {
		positions[i] = i
		bothNumbers := isNumber(key) && isNumber(keys[0])
		if key.Type() != keys[0].Type() && !bothNumbers {
			return types.NewErr("sort() requires all values to have the same type")
		}
	}
	// All keys have the same type, so comparing one with itself shows whether that type has an order.
	if len(keys) > 1 && types.IsError(compareValues(keys[0], keys[0])) {
		return types.NewErr("sort() requires a list of numbers or strings")
	}

	slices.SortFunc(positions, func(a, b int) int {
		order, _ := compareValues(keys[a], keys[b]).(types.Int)
		return cmp.Or(int(order), a-b) // equal keys keep their original order
	})

	sorted := keys // the keys are no longer needed, so reuse their memory
	for i, from := range positions {
		sorted[i] = values[from]
	}
	return toList(sorted)
}

func celChunks(c call) ref.Val {
	n, _ := c.args[1].(types.Int)
	if n < 1 {
		return types.NewErr("chunks(%s): the chunk size must be an integer of at least 1", valueExcerpt(c.args[1]))
	}
	var chunks []ref.Val
	for chunk := range slices.Chunk(elementsOrKeys(c.args[0]), int(n)) {
		chunks = append(chunks, toList(chunk))
	}
	return toList(chunks)
}

func celMerge(c call) ref.Val {
	merged := make(map[string]ref.Val)
	for _, m := range c.args {
		for _, key := range elementsOrKeys(m) {
			name, ok := key.(types.String)
			if !ok {
				return types.NewErr("merge() requires objects with string keys")
			}
			merged[string(name)] = m.(traits.Mapper).Get(key)
		}
	}
	return types.DefaultTypeAdapter.NativeToValue(merged)
}

func celKeys(c call) ref.Val {
	var names []string
	for _, key := range elementsOrKeys(c.args[0]) {
		if name, ok := key.(types.String); ok {
			names = append(names, string(name))
		}
	}
	slices.Sort(names)
	return toList(names)
}

// celMapInsert adds the entries of one iteration to the result of a macro, which is the first argument.
// transformMap() passes a key and a value after it, and transformMapEntry() passes a map of entries.
func celMapInsert(c call) ref.Val {
	if len(c.args) == 3 {
		return types.InsertMapKeyValue(c.args[0].(traits.Mapper), c.args[1], c.args[2])
	}
	entries, ok := c.args[1].(traits.Mapper)
	if !ok {
		return c.wrongTypes()
	}

	result := c.args[0]
	for _, key := range sortedKeys(entries) { // sort the keys, so that the error for duplicate keys is deterministic
		if _, found := result.(traits.Mapper).Find(key); found {
			return types.NewErr("transformMapEntry() produced the key %q twice; make the keys unique", valueExcerpt(key))
		}
		result = types.InsertMapKeyValue(result.(traits.Mapper), key, entries.Get(key))
	}
	return result
}

// sortedKeys returns the keys of a map, ordered by the name of their type and then by value.
func sortedKeys(m ref.Val) []ref.Val {
	keys := elementsOrKeys(m)
	slices.SortFunc(keys, func(a, b ref.Val) int {
		if x, ok := a.(types.String); ok {
			if y, ok := b.(types.String); ok {
				return cmp.Compare(x, y)
			}
		}
		if a.Type() != b.Type() {
			return cmp.Compare(a.Type().TypeName(), b.Type().TypeName())
		}
		return int(compareValues(a, b).(types.Int))
	})
	return keys
}

// sortedMap is a map whose entries a loop visits in the order of their keys.
type sortedMap struct{ traits.Mapper }

// Fold implements traits.Foldable.
func (m sortedMap) Fold(f traits.Folder) {
	for _, key := range sortedKeys(m.Mapper) {
		if !f.FoldEntry(key, m.Get(key)) {
			return
		}
	}
}
