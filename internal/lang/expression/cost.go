package expression

import (
	"math"
	"math/bits"
	"strings"

	"cel.dev/cel-go/common/types"
	"cel.dev/cel-go/common/types/ref"
	"cel.dev/cel-go/common/types/traits"
)

// Evaluation costs, in work units. In addition, every node of an expression costs one unit.
const (
	bytesPerStep       = 10
	hashedBytesPerStep = 100
	listAllocationCost = 2
	mapAllocationCost  = 10
	mapEntryCost       = 2
	errorCost          = 4
	// timeZoneCost is the cost of reading the time zone database. CEL reads the database on every
	// call that has a time zone argument.
	timeZoneCost = 1000
)

// A costRule returns the cost of a function call, including the memory for the call's result.
// Measuring the arguments takes work too, so a rule may stop early once the cost exceeds the limit.
//
// Some costs cannot be predicted from the size of the arguments, such as those of exact arithmetic
// and regular expression searches. In those cases, the function itself charges the budget just
// before it does the work.
type costRule func(args []ref.Val, limit int) int

func noCost([]ref.Val, int) int { return 0 }

// bytesCost is the rule for a function that makes the given number of passes over its strings.
func bytesCost(passes int) costRule {
	return func(args []ref.Val, _ int) int {
		n := 0
		for _, arg := range args {
			n += byteLength(arg)
		}
		return passes * n / bytesPerStep
	}
}

// deepSizeCost returns the cost rule for a function that traverses its arguments completely, including
// nested lists and maps. The argument is the number of traversals.
func deepSizeCost(passes int) costRule {
	return func(args []ref.Val, limit int) int {
		size := 0
		for _, arg := range args {
			size += expandedSize(arg, limit)
		}
		return passes * size
	}
}

// elementsCost returns the cost rule for a function that does a fixed amount of work for each
// element of a list, regardless of the element's size.
func elementsCost(perElement int) costRule {
	return func(args []ref.Val, _ int) int {
		return perElement * (elementCount(args[0]) + byteLength(args[0])/bytesPerStep)
	}
}

// timeFunctionCost returns the cost rule for a time function that takes n arguments and an optional time
// zone. A call that passes the time zone costs timeZoneCost more.
func timeFunctionCost(n int) costRule {
	return func(args []ref.Val, _ int) int {
		cost := 0
		for _, arg := range args {
			cost += 2 * byteLength(arg)
		}
		if len(args) > n {
			cost += timeZoneCost
		}
		return cost
	}
}

func concatenationCost(args []ref.Val, _ int) int {
	if isContainer(args[0]) {
		return 2*listAllocationCost + elementCount(args[0]) + elementCount(args[1])
	}
	return (byteLength(args[0]) + byteLength(args[1])) / bytesPerStep
}

func equalityCost(args []ref.Val, limit int) int {
	if !isContainer(args[0]) || !isContainer(args[1]) {
		// A comparison with a scalar reads at most as many bytes as the shorter operand has.
		return min(byteLength(args[0]), byteLength(args[1])) / bytesPerStep
	}
	return deepSizeCost(1)(args, limit)
}

// hasValueCost is the cost of hasValue(), which is free, and of hasValue(x), which compares two values.
func hasValueCost(args []ref.Val, limit int) int {
	if len(args) == 1 {
		return 0
	}
	return deepSizeCost(1)(args, limit)
}

func membershipCost(args []ref.Val, limit int) int {
	value, collection := args[0], args[1]
	if _, ok := collection.(traits.Mapper); ok {
		return byteLength(value) / hashedBytesPerStep
	}
	if isContainer(value) { // a list or map may have to be traversed once for each element of the collection
		return expandedSize(collection, limit) + expandedSize(value, limit)*(1+elementCount(collection))
	}
	return expandedSize(collection, limit) + expandedSize(value, limit)
}

// pairwiseComparisonCost is the cost of comparing every element of one list with every element of the other.
func pairwiseComparisonCost(args []ref.Val, limit int) int {
	return expandedSize(args[0], limit)*(1+elementCount(args[1])) + expandedSize(args[1], limit)*(1+elementCount(args[0]))
}

// affixCost is the cost of startsWith() and endsWith(), which read no more bytes than their argument has.
func affixCost(args []ref.Val, _ int) int { return byteLength(args[1]) / bytesPerStep }

// indexOfCost is the cost of converting both strings to runes and comparing them at every offset.
func indexOfCost(args []ref.Val, _ int) int {
	textBytes, needleBytes := byteLength(args[0]), byteLength(args[1])
	conversion := 2 * (textBytes + needleBytes) / bytesPerStep
	comparisons := textBytes * min(textBytes, needleBytes) / hashedBytesPerStep
	return conversion + comparisons
}

func joinCost(args []ref.Val, limit int) int {
	list, separator := args[0], args[len(args)-1]
	return expandedSize(list, limit) + elementCount(list)*(2+byteLength(separator)/bytesPerStep)
}

func formatCost(args []ref.Val, limit int) int {
	const clauseCost = 20
	layout := string(args[0].(types.String))
	return len(layout)/2 + clauseCost*strings.Count(layout, "%") + 2*expandedSize(args[1], limit)
}

func hashCost(args []ref.Val, _ int) int { return 10 + byteLength(args[0])/bytesPerStep }

func rangeCost(args []ref.Val, _ int) int {
	n, _ := args[0].(types.Int)
	return int(min(max(n, 0), maxListLength))
}

func sliceCost(args []ref.Val, _ int) int {
	start, _ := args[1].(types.Int)
	end, _ := args[2].(types.Int)
	return listAllocationCost + int(min(max(end-start, 0), types.Int(elementCount(args[0]))))
}

func flattenCost(args []ref.Val, limit int) int {
	cost := listAllocationCost + elementCount(args[0])
	for it := args[0].(traits.Lister).Iterator(); cost <= limit && it.HasNext() == types.True; {
		cost += elementCount(it.Next())
	}
	return cost
}

func parseJSONCost(args []ref.Val, limit int) int {
	text := args[0].(types.String)

	// Scan only as much of the text as the limit can pay for. The inner min keeps a huge limit from overflowing.
	scannedBytes := min(len(text), (min(limit, len(text))+1)*bytesPerStep)
	return len(text)/bytesPerStep + DecodeCost([]byte(text[:scannedBytes]))
}

func numberParsingCost(args []ref.Val, _ int) int {
	text, _ := args[0].(types.String)
	if strings.ContainsAny(string(text), "eE") {
		return 500 + len(text) // numbers with an exponent can be slow to parse; see parseFloat
	}
	return 2 * len(text) / bytesPerStep
}

func listSortCost(args []ref.Val, limit int) int {
	keys := args[len(args)-1]
	return sortCost(expandedSize(keys, limit), elementCount(keys))
}

// mapKeysCost is the cost of keys() and merge(), which have one and two maps. A single map counts twice.
func mapKeysCost(args []ref.Val, limit int) int {
	return sortMapKeysCost(args[0], limit) + sortMapKeysCost(args[len(args)-1], limit)
}

func mapInsertCost(args []ref.Val, limit int) int {
	return 2*mapEntryCost + byteLength(args[1])/hashedBytesPerStep + sortMapKeysCost(args[1], limit)
}

// substringSearchCost returns the cost of searching text for needle. The cost grows with the
// product of the two lengths. Go uses the Rabin-Karp algorithm for long needles, and input with
// crafted hash collisions makes that algorithm take quadratic time.
func substringSearchCost(text, needle ref.Val) int {
	n := byteLength(text)
	return n / bytesPerStep * (1 + min(n, byteLength(needle))/200)
}

func splitCost(args []ref.Val, limit int) int {
	cost, occurrences := occurrenceCost(args, limit)
	return cost + occurrences
}

func replaceCost(args []ref.Val, limit int) int {
	cost, occurrences := occurrenceCost(args, limit)
	return cost + occurrences/2 + occurrences*byteLength(args[2])/bytesPerStep
}

// occurrenceCost returns the cost of finding every occurrence of the string args[1] in the string
// args[0]. It also returns the number of occurrences. If the cost exceeds the limit, it skips the
// search and reports 0 occurrences.
func occurrenceCost(args []ref.Val, limit int) (cost, occurrences int) {
	cost = 3 * substringSearchCost(args[0], args[1]) / 2
	if cost > limit {
		return cost, 0
	}
	return cost, strings.Count(string(args[0].(types.String)), string(args[1].(types.String)))
}

// sortCost estimates the cost of sorting n values whose total size is size work units. It grows as n log n.
func sortCost(size, n int) int { return size * (1 + bits.Len(uint(n))/3) }

// sortMapKeysCost is the cost of copying and sorting the keys of a map.
func sortMapKeysCost(v ref.Val, limit int) int {
	m, ok := v.(traits.Mapper)
	if !ok {
		return 0
	}

	count := elementCount(m)
	size := mapEntryCost * count
	if size > limit {
		return size
	}
	for it := m.Iterator(); it.HasNext() == types.True; {
		size += byteLength(it.Next()) / hashedBytesPerStep
	}
	return mapAllocationCost + sortCost(size, count)
}

// expandedSize returns the size of a value in work units. If the value contains the same list, map
// or string several times, every occurrence counts. Counting stops once the size exceeds the given
// limit.
func expandedSize(v ref.Val, limit int) int {
	switch x := v.(type) {
	case traits.Mapper:
		size := (1 + mapEntryCost) * (1 + elementCount(x))
		if size > limit {
			return size
		}
		for it := x.Iterator(); size <= limit && it.HasNext() == types.True; {
			key := it.Next()
			size += byteLength(key)/bytesPerStep + expandedSize(x.Get(key), limit-size)
		}
		return size
	case traits.Lister:
		size := listAllocationCost + elementCount(x)
		for it := x.Iterator(); size <= limit && it.HasNext() == types.True; {
			size += expandedSize(it.Next(), limit-size)
		}
		return size
	case *types.Optional:
		if x.HasValue() {
			return 1 + expandedSize(x.GetValue(), limit-1)
		}
	}
	return byteLength(v) / bytesPerStep
}

// byteLength returns the length of a string or of bytes, or estimates that of a long number once it is
// formatted. It is zero for other values, including lists and maps.
func byteLength(v ref.Val) int {
	switch x := v.(type) {
	case types.String:
		return len(x)
	case types.Bytes:
		return len(x)
	case decimal:
		return len(x.digits) + min(max(x.exponent, -x.exponent), maxPaddingZeros)
	case types.Double:
		if math.Abs(float64(x)) < 1e-9 { // a tiny number is formatted with many leading zeros
			return maxPaddingZeros
		}
	}
	return 0
}

// isContainer reports whether v can contain other values.
func isContainer(v ref.Val) bool {
	switch v.(type) {
	case traits.Iterable, *types.Optional:
		return true
	}
	return false
}

// elementCount returns the number of elements of a list or map, and zero for other values.
func elementCount(v ref.Val) int {
	if _, ok := v.(traits.Iterable); !ok {
		return 0
	}
	return int(v.(traits.Sizer).Size().(types.Int))
}

// checkMapKey is the meterHook for each key in a map literal and for the k in x[k]. It rejects
// anything other than a string, an integer or a boolean. Keys must be sortable, because loops visit
// a map's keys in sorted order.
func checkMapKey(s *evalState, key ref.Val) ref.Val {
	key = normalizeNumber(key)
	switch key.(type) {
	case types.String, types.Int, types.Bool:
		s.spendOrAbort(byteLength(key) / hashedBytesPerStep)
		return key
	}

	s.spendOrAbort(errorCost + byteLength(key)/bytesPerStep)
	if isNumber(key) {
		return types.NewErr("%s cannot be a key or index, because it is not a 64-bit integer; use div(a, b) for integer division, or string(x) to convert the number to a string key",
			valueExcerpt(key))
	}
	return types.NewErr("a key or index must be a string, an integer or a boolean, not %s", key.Type().TypeName())
}

// sortIfMap is the meterHook for the value that a loop iterates over. It makes the iteration order
// of a map deterministic.
func sortIfMap(s *evalState, v ref.Val) ref.Val {
	m, ok := v.(traits.Mapper)
	if !ok {
		return v
	}
	s.spendOrAbort(sortMapKeysCost(m, s.budget.Remaining()))
	return sortedMap{m}
}
