#!/usr/bin/env bash
#
# Checks for misspellings and British spellings in documentation and code.
#
#   scripts/spelling.sh [--fix] [PATH...]
#
# --fix rewrites the files. Review the result, because it also changes strings and test data.

set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/.."

mode=-error
if [[ ${1-} == --fix ]]; then
	mode=-w
	shift
fi

# Allow this British spelling, because the job state is named "cancelled".
allowed=cancelled,cancelling

# Allow these misspellings in Go tests, which use them on purpose to check "did you mean"
# suggestions.
allowed_in_tests=adress,expresions,inital,utilisation,wrok

sources=()
tests=()
while IFS= read -r file; do
	[[ -e $file ]] || continue
	case $file in
	*/vendor/* | *_gen.* | *_gen_test.go | scripts/spelling.sh) ;;
	*_test.go) tests+=("$file") ;;
	*.md | *.go | *.py | *.js | *.mjs | *.ts | *.html | *.css | *.sh) sources+=("$file") ;;
	esac
done < <(git ls-files --cached --others --exclude-standard -- "$@")

# check WORDS FILE... checks the spelling in the files. WORDS is a comma-separated list of words to
# allow.
check() {
	(($# == 1)) || GOWORK=off go tool -modfile=tools.mod misspell -locale US -source text "$mode" -i "$@"
}

status=0
check "$allowed" "${sources[@]}" || status=1
check "$allowed,$allowed_in_tests" "${tests[@]}" || status=1
exit $status
