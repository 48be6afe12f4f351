package expression

import (
	"bytes"
	"encoding/json"
	"fmt"
	"os"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"cel.dev/cel-go/common/types"

	"github.com/orrery-io/orrery/internal/lang/budget"
	"github.com/orrery-io/orrery/internal/testing/testenv"
)

var testEnv = sync.OnceValue(func() *Env {
	env, err := NewEnv(Language{EnableLibrary: true, EnableRecordedValues: true, Variables: map[string]*types.Type{"x": types.DynType}})
	if err != nil {
		panic(err)
	}
	return env
})

// evalWithin evaluates an expression in which the variable x has the given JSON value. It returns
// the result as JSON, or the error message.
func evalWithin(b *budget.Budget, text, x string) string {
	env := testEnv()
	tree, invalid := env.Parse(text, nil)
	if invalid == nil {
		invalid = env.TypeCheck(tree)
	}
	var program *Program
	if invalid == nil {
		program, invalid = env.BuildProgram(tree)
	}
	if invalid != nil {
		return "error: " + invalid.Message
	}
	calls := 0
	v, err := program.Eval(b, func(name string) (any, bool) {
		switch name {
		case NowVariable:
			calls++
			return time.Unix(int64(calls), 0).UTC(), true
		case UUIDVariable:
			calls++
			return fmt.Sprint("id", calls), true
		}
		return DecodeJSON([]byte(x)), true
	})
	var out []byte
	if err == nil {
		out, err = EncodeJSON(v, b)
	}
	if err != nil {
		return "error: " + err.Error()
	}
	return string(out)
}

func eval(text, x string) string { return evalWithin(budget.WithLimit(500_000), text, x) }

func TestEveryFunctionHasACostRule(t *testing.T) {
	// These cel-go functions are internal, or the language offers them under another name.
	omitted := []string{"uint", "lowerAscii", "upperAscii", "strings.quote", "distinct", "lists.range", "unwrapOpt"}
	env := testEnv()
	for name, declaration := range env.celEnv.Functions() {
		if _, ok := env.functions[name]; !ok && !declaration.IsDeclarationDisabled() && !slices.Contains(omitted, name) {
			t.Errorf("cel-go declares %s; add it to library.go with a cost rule, or list it as omitted", name)
		}
	}
	for name, f := range env.functions {
		if (f.cost == nil) != f.inline {
			t.Errorf("%s must either have a cost rule or be inline", name)
		}
	}
	if got := eval("[1].distinct()", ""); !strings.Contains(got, "undeclared reference") {
		t.Errorf("an omitted function returned %s", got)
	}
}

func TestDocumentedExamples(t *testing.T) {
	page, err := os.ReadFile("../../../docs/reference/expressions.md")
	if err != nil {
		t.Fatal(err)
	}
	row, inTable := regexp.MustCompile("^\\|.* \\| `([^`]*)` \\| `([^`]*)` \\|$"), false
	for line := range strings.SplitSeq(string(page), "\n") {
		if !inTable || !strings.HasPrefix(line, "|") || strings.HasPrefix(line, "|--") {
			inTable = strings.HasSuffix(line, "| Example | Result |") || inTable && strings.HasPrefix(line, "|")
			continue
		}
		var want bytes.Buffer
		if m := row.FindStringSubmatch(line); m == nil || json.Compact(&want, []byte(m[2])) != nil {
			t.Errorf("the row has no example with a JSON result: %s", line)
		} else if got := eval(m[1], ""); got != want.String() {
			t.Errorf("%s = %s, want %s", m[1], got, &want)
		}
	}
	for _, name := range testEnv().FunctionNames() {
		if !bytes.Contains(page, []byte("`"+name+"`")) {
			t.Errorf("%s is not documented", name)
		}
	}
}

func TestResultsDoNotDependOnSpelling(t *testing.T) {
	for text, want := range map[string]string{
		"[N / 4, N % 4, div(N, 4), N * 1.5, -N, N + 0.5]":           "[2.5,2,2,15,-10,10.5]",
		"[range(11)[N], size(range(N)), {N: 1}[10], {10: 1}[N]]":    "[10,10,1,1]",
		"[N in [10], 10 in [N], N in {10: 1}, [N] == [10], N < 11]": "[true,true,true,true,true]",
		"[[N, 10].unique(), [10.5, N, 9].sort(), [N, 0.5].sum()]":   "[[10],[9,10,10.5],10.5]",
		"[string(N), json(N), [N].join(), '%s'.format([N])]":        `["10","10","10","10"]`,
		"[type(N) == int, type(N / 4) == double, true ? N : 0.5]":   "[true,true,10]",
		"['abcdefghijk'.substring(N), int(timestamp(N))]":           `["k",10]`,
	} {
		for _, n := range []string{"10", "10.0", "1e1", "100E-1", "10.000000000000000000000"} {
			for _, source := range []string{n, "x", "parse('" + n + "')", "double('" + n + "')", "(2.5 * 4)", "10u"} {
				if got := eval(strings.ReplaceAll(text, "N", source), n); got != want {
					t.Errorf("%s with N = %s (%s) is %s, want %s", text, source, n, got, want)
				}
			}
		}
	}
}

func TestLargeNumbersAreExact(t *testing.T) {
	for _, n := range []string{
		"9007199254740993", "9223372036854775809", "-9223372036854775808", "-9223372036854775809", "123456789012345678901234567891",
		"1000000000000000000000000000000", "0.12345678901234567890123", strings.Repeat("7", 500), "1e999999", "5e-324", "0.0000001",
	} {
		for _, text := range []string{"x", "[x].filter(a, a == x)[0]", "parse(json(x))", "double(string(x))", "[x, x].unique().sort()[0]", "optional.of(x).value()"} {
			if got := eval(text, n); got != n {
				t.Errorf("%s = %s, want %s", text, got, n)
			}
		}
	}
}

func TestEdgeCases(t *testing.T) {
	const x = "123456789012345678901234567891"
	for text, want := range map[string]string{
		"[x == " + x + ", x == " + x + ".0, x == x + 1, x < x + 1, 1 < x, -x < 0.5, x in [1, x]]": "[true,true,false,true,true,true,true]",
		"[x % 10, div(x, 1e20), 1e18 * 1.19, x - x + 1]":                                          "[1,1234567890,1190000000000000000,1]",
		"[-9223372036854775808 / -1, 9007199254740993.0]":                                         "[9223372036854775808,9007199254740993]",
		"1700000000500000000 / 1e9":                                                               "1700000000.5",
		"['" + x + "', r'\\', 1.0000000000000000000, '''it's " + x + "''']":                       `["` + x + `","\\",1,"it's ` + x + `"]`,
		"[math.floor(-1.00000000000000000001), math.round(0.50000000000000000001)]":               "[-2,1]",
		"'%d %s %.1f'.format([x, x, 0.12345678901234567890123])":                                  `"` + x + " " + x + ` 0.1"`,
		"x / 2":                             "error: the result, about",
		"9007199254740993 + 0.5":            "error: the result, about",
		"1e99 * 100":                        "error: arithmetic is limited",
		"1.5 / 0.0":                         "error: division by zero",
		"'%.0f'.format([9007199254740993])": "error: format() cannot write",
		"[1][1 / 2]":                        "error: 0.5 cannot be a key or index",
		"'a'.substring(x)":                  "error: no such overload",
		"'%d'.format([2.5])":                "error: format() cannot write the fraction 2.5",
		"timestamp(1.5)":                    "error: timestamp() does not accept the fraction 1.5",
		"[1, 2].slice(0.5, 2)":              "error: slice() does not accept the fraction 0.5",
		"'ab'.substring(0.5)":               "error: substring() does not accept the fraction 0.5",
		"range(2.5)":                        "error: range(2.5): the argument must be an integer",
		"int('1.5')":                        `error: int("1.5")`,
		"double('NaN')":                     `error: double("NaN")`,
		"[1, 'a'].sort()":                   "error: sort() requires all",
		"quote('a\\x00')":                   "error: quote(",
		"quote([[1]])":                      "error: quote() requires",
		"[quote(''), quote([])]":            `["''",""]`,
		"timestamp(0).getHours('Local')":    `error: "Local" is not a known time zone`,
		"timestamp(0).formatTime('%Q')":     "error: formatTime() does not support %Q",

		"timestamp(0).formatTime('1 %H', '+02:00')":                             `"1 02"`,
		"parseTime('v1 2027', 'v1 %Y')":                                         "error: parseTime() cannot use the literal text",
		"timestamp('2027-10-31T00:30:00Z').addDate(0, 0, 0, 'Europe/Berlin')":   `"2027-10-31T00:30:00Z"`,
		"timestamp(0).addDate(9000, 0, 0)":                                      "error: the year 10970 is out of range",
		"timestamp('2018-11-04T12:00:00Z').startOf('day', 'America/Sao_Paulo')": `"2018-11-04T03:00:00Z"`,
		"[1, 1].transformMapEntry(i, v, {'a': v})":                              `error: transformMapEntry() produced the key "a" twice`,
		"[int(now()), int(now())]":                                              "[1,1]",
		"[1, 2].map(n, uuid())":                                                 `["id1","id2"]`,
	} {
		if got := eval(text, x); got != want && (!strings.HasPrefix(want, "error: ") || !strings.HasPrefix(got, want)) {
			t.Errorf("%s = %s, want %s", text, got, want)
		}
	}
	if err := new(KeyCache).Check("uuid()"); err == nil {
		t.Error("a key expression can call uuid()")
	}
}

func TestFormat(t *testing.T) {
	for text, want := range map[string]string{
		"'%02X %02x %04o %08b'.format([10, 4095, 8, 5])":      `"0A fff 0010 00000101"`,
		"'%5s|%-5s|%1s|%3s'.format(['ab', 'ab', 'ab', 'é'])":  `"   ab|ab   |ab|  é"`,
		"'%08.2f %08.2f %8.1f'.format([3.14159, -2.5, -2.5])": `"00003.14 -0002.50     -2.5"`,
		"'%05d %-05d|%03s'.format([-42, -42, '-'])":           `"-0042 -42  |00-"`,
		"'%021d'.format([9223372036854775809])":               `"009223372036854775809"`,
		"'%%%s%%d'.format(['%s'])":                            `"%%s%d"`,
		"'%f'.format(['a'])":                                  "error: ",
		"x.format([1])":                                       "error: the format clause %q is not supported",
		"'%s%s'.format([x].map(v, v))":                        "error: the format string has more clauses",
	} {
		if got := eval(text, `"%q"`); got != want && (!strings.HasPrefix(want, "error: ") || !strings.HasPrefix(got, want)) {
			t.Errorf("%s = %s, want %s", text, got, want)
		}
	}
}

func TestConstantFormatIsValidated(t *testing.T) {
	for format, want := range map[string]string{
		"%+d": "%+ is not supported", "%é": "%é is not supported", "100%": "ends with an incomplete % clause", "%1001s": "invalid width", "%1-2s": "invalid width",
		"%.2d": "cannot have a precision", "%.f": "invalid precision", "%.101f": "invalid precision", "%s %s": "more clauses",
	} {
		if _, err := testEnv().Parse("'"+format+"'.format([x])", nil); err == nil || !strings.Contains(err.Message, want) {
			t.Errorf("%s: got the error %v, want one that contains %q", format, err, want)
		}
	}
}

func TestNormalizeNumbers(t *testing.T) {
	const raw, want = `{"a\"1.0":[1.0, 1e1,-0,-0.0,2.50,100,1E-2,true,1e999],"b":"\\"} `, `{"a\"1.0":[1, 10,0,0,2.5,100,0.01,true,1e999],"b":"\\"} `
	if got := NormalizeNumbers([]byte(raw), nil); string(got) != want {
		t.Errorf("got %s, want %s", got, want)
	}
}

func TestPatternSearchAgreesWithRegexp(t *testing.T) {
	for _, pattern := range []string{`a*`, `^a`, `\ba`, `(?m)^.`, `(a)|b`, ``, `é?`, `$`, `a|ab`} {
		for _, text := range []string{"", "aa ab\nbaé", "baaac"} {
			want, _ := json.Marshal(regexp.MustCompile(pattern).ReplaceAllString(text, "[${0}]"))
			if got := eval(fmt.Sprintf(`regex.replace(%q, %q, r'[\0]')`, text, pattern), ""); got != string(want) {
				t.Errorf("replacing %q in %q: got %s, want %s", pattern, text, got, want)
			}
		}
	}
}

func TestWorstCasesExceedTheLimit(t *testing.T) {
	testenv.SkipIfShort(t)
	x := strconv.Quote(strings.Repeat("a", 100_000))
	shared := "[1]" + strings.Repeat(".map(a, [a, a, a, a])", 20)
	texts := []string{
		"x.indexOf(x.substring(50000) + 'b')",
		"x.lastIndexOf(x.substring(50000) + 'b')",
		"regex.extractAll(x, 'a*b|a')",
		"regex.replace(x, '', x) == '' || range(99).all(i, regex.replace(x, 'a', '') == '')",
		"regex.extract(x, '(?:a{0,30}b?){0,30}c').hasValue()",
		"sets.intersects(range(5000), range(5000).map(i, -1))",
		"optional.of(" + shared + ") == optional.of(" + shared + ")",
		"optional.of(" + shared + ").hasValue(" + shared + ")",
		"'%s'.format([" + shared + "])",
		"quote(" + shared + ")",
		"range(9000).all(i, 1e99 / 1e60 > 0)",
		"range(9000).all(i, '%.100f'.format([5e-324]) != '')",
		"range(3000).all(i, '%1000s'.format(['']) != '')",
		"range(5000).all(i, '%5.100f'.format([5e-324]) != '')",
		"range(9000).all(i, timestamp(0).startOf('day', 'Asia/Tokyo') < timestamp(0))",
		"range(20000).sortBy(i, x).size()",
	}
	for _, call := range []string{
		"x.charAt(0)", "x.substring(1)", "x.reverse()", "x.trim()", "x.format([])", "quote(x)", "urlEncode(x)", "urlDecode(x)", "sha256(x)", "base64.encode(x)",
		"base64.decode(x)", "timestamp(0).formatTime(x)", "l.reverse()", "l.slice(0, 9000)", "l.sum()", "math.least(l)", "[l].flatten()", "l + l", "l.transformMap(k, v, v)",
	} {
		texts = append(texts, "cel.bind(l, range(9000), range(100).all(i, dyn("+call+") != null))")
	}
	for _, text := range texts {
		if got := eval(text, x); got != "error: "+budget.ErrExceeded.Error() {
			t.Errorf("%.100s = %.100s, want a work limit error", text, got)
		}
	}
}

// Each of the nested bindings uses the previous variable twice, so the static type would double in
// size with each binding. eraseNestedTypes must prevent this.
func TestBoundVariablesKeepTypesSmall(t *testing.T) {
	text := "cel.bind(a, 1, " + strings.Repeat("cel.bind(a, {a: a}, ", 12) + "a" + strings.Repeat(")", 13)
	tree, err := testEnv().Parse(text, nil)
	if err == nil {
		err = testEnv().TypeCheck(tree)
	}
	if err != nil {
		t.Fatal(err)
	}
	if got := tree.Type().String(); got != "map(dyn, dyn)" {
		t.Errorf("the type is %.100s, want map(dyn, dyn)", got)
	}
}

func TestAggregationIsCheap(t *testing.T) {
	const n = 5000
	outputs := "[" + strings.Repeat(`{"exit_code":0,"stdout":"12\n"},`, n-1) + `{"exit_code":0,"stdout":"12\n"}]`
	lines := strconv.Quote(strings.Repeat("name-1234\n", n))
	for _, tt := range []struct {
		text, x, want   string
		unitsPerElement int
	}{
		{"x.map(r, int(r.stdout.trim())).sum()", outputs, "60000", 16},
		{"x.filter(r, r.exit_code == 0).size()", outputs, "5000", 17},
		{`x.trim().split('\n').size()`, lines, "5000", 4},
		{`x.split('\n').size()`, lines, "5001", 3},
	} {
		if got := evalWithin(budget.WithLimit(n*tt.unitsPerElement), tt.text, tt.x); got != tt.want {
			t.Errorf("%s = %s, want %s", tt.text, got, tt.want)
		}
	}
}
