package expression

import (
	"math"
	"slices"
	"strings"

	"cel.dev/cel-go/cel"
	"cel.dev/cel-go/common/operators"
	"cel.dev/cel-go/common/overloads"
	"cel.dev/cel-go/common/types"
	"cel.dev/cel-go/common/types/ref"
	"cel.dev/cel-go/ext"
)

// function defines a function or operator of the language.
type function struct {
	// cost computes the amount to charge to the budget before each call. Only an inline function
	// may leave it nil.
	cost costRule
	// inline is set if CEL's interpreter must evaluate the operation itself, without a callNode. An
	// example is an operator that may skip some of its arguments. An inline operation must take
	// constant time.
	inline bool
	// acceptsAnyNumber is set if cel-go's implementation of the operation can safely receive this
	// package's decimal values. An implementation can do so if it only stores or compares its
	// arguments.
	acceptsAnyNumber bool
	// signatures, if set, lists the ways to call the function and overrides cel-go's declaration. A
	// call's arguments are checked against these signatures before they reach cost() or run().
	signatures []signature
	// run, if set, implements the function. If it is nil, cel-go's implementation is used.
	run func(call) ref.Val
}

// signature is one way to call a function. The receiver of a method is its first parameter.
type signature struct {
	isMethod bool
	result   *types.Type
	params   []*types.Type
}

func globalSignature(result *types.Type, params ...*types.Type) []signature {
	return []signature{{result: result, params: params}}
}

func methodSignature(result *types.Type, params ...*types.Type) []signature {
	return []signature{{isMethod: true, result: result, params: params}}
}

// withOptionalParam adds an optional final parameter to a function. It appends a copy of the last
// signature in s, extended by that parameter.
func withOptionalParam(s []signature, param *types.Type) []signature {
	longer := s[len(s)-1]
	longer.params = append(slices.Clip(longer.params), param)
	return append(s, longer)
}

// accepts checks the types of arguments at run time. It does not look inside lists and maps.
func (s signature) accepts(args []ref.Val) bool {
	return slices.EqualFunc(s.params, args, func(t *types.Type, arg ref.Val) bool {
		if t == numberType {
			return isNumber(arg)
		}
		return t == types.DynType || t.TypeName() == arg.Type().TypeName()
	})
}

const (
	mapInsertFunction = "cel.@mapInsert"
	// OptionalOfFunction and OptionalNoneFunction name the constructors of optional values.
	OptionalOfFunction   = "optional.of"
	OptionalNoneFunction = "optional.none"
)

// extensions returns the cel-go libraries that Language.EnableLibrary enables. Their versions are
// fixed, so that a cel-go upgrade does not change the language.
//
// This package implements the math.* and regex.* functions itself. cel-go's math library treats
// integers and fractions as different types. Its regex library compiles the pattern on every call
// and cannot be interrupted.
func extensions() []cel.EnvOption {
	return []cel.EnvOption{
		cel.OptionalTypes(cel.OptionalTypesVersion(4)),
		ext.Strings(ext.StringsVersion(5)),
		ext.Lists(ext.ListsVersion(2)),
		ext.Sets(ext.SetsVersion(0)),
		ext.Encoders(ext.EncodersVersion(0)),
		ext.Bindings(ext.BindingsVersion(0)),
		ext.TwoVarComprehensions(ext.TwoVarComprehensionsVersion(0)),
	}
}

// standardFunctions returns the functions of standard CEL, which every language has.
func standardFunctions() map[string]function {
	table := map[string]function{
		operators.Add:           {cost: concatenationCost, run: celAdd},
		operators.Subtract:      {cost: noCost, run: subtraction.applyIfNumeric},
		operators.Multiply:      {cost: noCost, run: multiplication.applyIfNumeric},
		operators.Divide:        {cost: noCost, run: division.applyIfNumeric},
		operators.Modulo:        {cost: noCost, run: remainder.applyIfNumeric},
		operators.Negate:        {cost: noCost, run: celNegate},
		operators.Less:          {cost: bytesCost(1), run: comparisonFunc(-1, -1)},
		operators.LessEquals:    {cost: bytesCost(1), run: comparisonFunc(-1, 0)},
		operators.Greater:       {cost: bytesCost(1), run: comparisonFunc(1, 1)},
		operators.GreaterEquals: {cost: bytesCost(1), run: comparisonFunc(0, 1)},
		operators.Equals:        {cost: equalityCost, run: func(c call) ref.Val { return types.Equal(c.args[0], c.args[1]) }},
		operators.NotEquals: {
			cost: equalityCost,
			run: func(c call) ref.Val {
				return types.Bool(types.Equal(c.args[0], c.args[1]) != types.True)
			},
		},
		operators.In: {cost: membershipCost, acceptsAnyNumber: true},

		"div":        {cost: noCost, run: integerDivision.applyIfNumeric, signatures: globalSignature(numberType, numberType, numberType)},
		"int":        {cost: numberParsingCost, run: celInt},
		"double":     {cost: numberParsingCost, run: celDouble},
		"string":     {cost: bytesCost(1), run: celString},
		"type":       {cost: noCost, run: celType},
		"bool":       {cost: bytesCost(1)},
		"bytes":      {cost: bytesCost(1)},
		"duration":   {cost: bytesCost(2)},
		"timestamp":  {cost: bytesCost(2)},
		"size":       {cost: bytesCost(1)},
		"contains":   {cost: func(args []ref.Val, _ int) int { return substringSearchCost(args[0], args[1]) }},
		"startsWith": {cost: affixCost},
		"endsWith":   {cost: affixCost},
		"matches":    {cost: noCost, run: celMatches}, // celMatches charges the budget itself, because the cost depends on the pattern
	}

	for _, name := range []string{
		operators.LogicalAnd, operators.LogicalOr, operators.LogicalNot, operators.NotStrictlyFalse, operators.Conditional,
		operators.Index, overloads.TypeConvertDyn,
	} {
		table[name] = function{inline: true}
	}
	for part := range strings.FieldsSeq("FullYear Month DayOfYear DayOfMonth Date DayOfWeek Hours Minutes Seconds Milliseconds") {
		table["get"+part] = function{cost: timeFunctionCost(1), run: celTimePart}
	}
	return table
}

// libraryFunctions returns the functions that Language.EnableLibrary enables.
func libraryFunctions() map[string]function {
	text := types.StringType
	number := numberType
	dyn := types.DynType
	timestamp := types.TimestampType
	texts := types.NewListType(text)
	list := types.NewListType(dyn)
	object := types.NewMapType(dyn, dyn)

	oneNumber := globalSignature(number, number)
	twoToFourNumbers := withOptionalParam(withOptionalParam(globalSignature(number, number, number), number), number)
	listOrNumbers := append(globalSignature(number, list), twoToFourNumbers...)
	textOrBytes := append(globalSignature(text, text), globalSignature(text, types.BytesType)...)

	return map[string]function{
		"split":       {cost: splitCost, run: celSplit, signatures: methodSignature(texts, text, text)},
		"join":        {cost: joinCost, run: celJoin, signatures: withOptionalParam(methodSignature(text, list), text)},
		"replace":     {cost: replaceCost, run: celReplace, signatures: methodSignature(text, text, text, text)},
		"lower":       {cost: bytesCost(1), run: mapString(strings.ToLower), signatures: methodSignature(text, text)},
		"upper":       {cost: bytesCost(1), run: mapString(strings.ToUpper), signatures: methodSignature(text, text)},
		"trim":        {cost: bytesCost(1)},
		"charAt":      {cost: bytesCost(2)},
		"substring":   {cost: bytesCost(2)},
		"indexOf":     {cost: indexOfCost},
		"lastIndexOf": {cost: indexOfCost},
		"format":      {cost: formatCost, run: celFormat, signatures: methodSignature(text, text, list)},
		"quote":       {cost: deepSizeCost(4), run: celQuote, signatures: globalSignature(text, dyn)},

		// These functions charge for each character as they read it.
		"regex.extract":    {cost: noCost, run: celExtract, signatures: globalSignature(types.NewOptionalType(text), text, text)},
		"regex.extractAll": {cost: noCost, run: celExtractAll, signatures: globalSignature(texts, text, text)},
		"regex.replace": {
			cost:       bytesCost(1),
			run:        celReplacePattern,
			signatures: withOptionalParam(globalSignature(text, text, text, text), number),
		},

		"json":          {cost: deepSizeCost(2), run: celToJSON, signatures: globalSignature(text, dyn)},
		"parse":         {cost: parseJSONCost, run: celParseJSON, signatures: globalSignature(dyn, text)},
		"base64.encode": {cost: bytesCost(2), run: celBase64, signatures: textOrBytes},
		"base64.decode": {cost: bytesCost(2)},
		"urlEncode":     {cost: bytesCost(4), run: mapString(percentEncode), signatures: globalSignature(text, text)},
		"urlDecode":     {cost: bytesCost(2), run: celURLDecode, signatures: globalSignature(text, text)},
		"sha256":        {cost: hashCost, run: celSHA256, signatures: textOrBytes},

		"math.ceil":     {cost: noCost, run: roundingFunc(math.Ceil), signatures: oneNumber},
		"math.floor":    {cost: noCost, run: roundingFunc(math.Floor), signatures: oneNumber},
		"math.round":    {cost: noCost, run: roundingFunc(math.Round), signatures: oneNumber},
		"math.trunc":    {cost: noCost, run: roundingFunc(math.Trunc), signatures: oneNumber},
		"math.abs":      {cost: noCost, run: celAbs, signatures: oneNumber},
		"math.sign":     {cost: noCost, run: celSign, signatures: oneNumber},
		"math.sqrt":     {cost: bytesCost(1), run: celSqrt, signatures: oneNumber},
		"math.least":    {cost: deepSizeCost(1), run: minMaxFunc(-1), signatures: listOrNumbers},
		"math.greatest": {cost: deepSizeCost(1), run: minMaxFunc(1), signatures: listOrNumbers},

		"range":                 {cost: rangeCost, run: celRange, signatures: globalSignature(types.NewListType(number), number)},
		"flatten":               {cost: flattenCost, run: celFlatten, signatures: methodSignature(list, list)},
		"unique":                {cost: deepSizeCost(2), run: celUnique, signatures: methodSignature(list, list)},
		"sort":                  {cost: listSortCost, run: celSort, signatures: methodSignature(list, list)},
		"@sortByAssociatedKeys": {cost: listSortCost, run: celSort, signatures: methodSignature(list, list, list)},
		"sum":                   {cost: elementsCost(1), run: celSum, signatures: methodSignature(number, list)},
		"chunks": {
			cost:       elementsCost(2 + listAllocationCost),
			run:        celChunks,
			signatures: methodSignature(types.NewListType(list), list, number),
		},
		"slice":           {cost: sliceCost, run: builtinWithCopy},
		"reverse":         {cost: elementsCost(2), run: builtinWithCopy},
		"first":           {cost: noCost},
		"last":            {cost: noCost},
		"sets.contains":   {cost: pairwiseComparisonCost},
		"sets.equivalent": {cost: pairwiseComparisonCost},
		"sets.intersects": {cost: pairwiseComparisonCost},

		"keys":            {cost: mapKeysCost, run: celKeys, signatures: methodSignature(texts, object)},
		"merge":           {cost: mapKeysCost, run: celMerge, signatures: methodSignature(types.NewMapType(text, dyn), object, object)},
		mapInsertFunction: {cost: mapInsertCost, run: celMapInsert},

		"parseTime": {
			cost:       timeFunctionCost(2),
			run:        withTimeZone(2, celParseTime),
			signatures: withOptionalParam(globalSignature(timestamp, text, text), text),
		},
		"formatTime": {
			cost:       timeFunctionCost(2),
			run:        withTimeZone(2, celFormatTime),
			signatures: withOptionalParam(methodSignature(text, timestamp, text), text),
		},
		"startOf": {
			cost:       timeFunctionCost(2),
			run:        withTimeZone(2, celStartOf),
			signatures: withOptionalParam(methodSignature(timestamp, timestamp, text), text),
		},
		"addDate": {
			cost:       timeFunctionCost(4),
			run:        withTimeZone(4, celAddDate),
			signatures: withOptionalParam(methodSignature(timestamp, timestamp, number, number, number), text),
		},

		operators.OptSelect:       {inline: true},
		operators.OptIndex:        {inline: true},
		"or":                      {inline: true},
		"orValue":                 {inline: true},
		OptionalNoneFunction:      {inline: true},
		OptionalOfFunction:        {cost: noCost, acceptsAnyNumber: true},
		"optional.ofNonZeroValue": {cost: noCost, acceptsAnyNumber: true},
		"optional.unwrap":         {cost: elementsCost(1)},
		"value":                   {cost: noCost},
		"hasValue":                {cost: hasValueCost, acceptsAnyNumber: true},
	}
}

// The functions now() and uuid() get their results from these hidden variables, which the
// VariableResolver must provide:
//   - NowVariable is a time.Time. It is resolved at most once per evaluation.
//   - UUIDVariable is a string. It is resolved again for each call of uuid().
const (
	NowVariable  = "@now"
	UUIDVariable = "@uuid"
)

// recordedFunctions returns the functions that Language.EnableRecordedValues enables.
func recordedFunctions() map[string]function {
	const uuidCost = 20
	return map[string]function{
		"now": {
			cost:       noCost,
			signatures: globalSignature(types.TimestampType),
			run: func(c call) ref.Val {
				return recordedValue(c.ResolveName(NowVariable))
			},
		},
		"uuid": {
			cost:       func([]ref.Val, int) int { return uuidCost },
			signatures: globalSignature(types.StringType),
			run: func(c call) ref.Val {
				return recordedValue(c.resolveVariable(UUIDVariable))
			},
		},
	}
}

func recordedValue(v any, ok bool) ref.Val {
	if !ok {
		return types.NewErr("now() and uuid() are not available here")
	}
	return types.DefaultTypeAdapter.NativeToValue(v)
}
