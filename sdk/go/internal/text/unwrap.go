package text

import (
	"regexp"
	"strings"
)

const (
	alphanumeric = "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789"
	// A piece of this length is never taken for a word of the text around a payload.
	longerThanWord = 16
	maxShortPieces = 8
)

var (
	punctuation = regexp.MustCompile(`[^A-Za-z0-9]`)
	word        = regexp.MustCompile(`^([0-9]*|[A-Z]*|[A-Za-z][a-z]*)$`)
)

// unwrapBase64 joins the payload that begins at start and may also have the extra characters.
// Nothing marks its end. Once it is complete, it continues only while the lines look wrapped.
func unwrapBase64(text string, start int, extra string, isComplete func(string) bool) (payload, rest string) {
	alphabet := alphanumeric + "+/_=-" + extra
	width := start - 1 - strings.LastIndexAny(text[:start], " \n")
	var previousWidth, previousSpacing int
	var joined strings.Builder
	rest = text[start:]

	for pieces := 0; ; pieces++ {
		piece := leading(rest, alphabet)
		joined.WriteString(piece)
		payload = joined.String()
		width += len(piece)
		rest = rest[len(piece):]

		gap := leading(rest, " \n")
		following := leading(rest[len(gap):], alphabet)
		isAssignment := strings.Contains(strings.TrimRight(following, "="), "=")
		isPadded := strings.HasSuffix(payload, "==") || strings.HasSuffix(payload, "=") && !strings.HasPrefix(following, "=")
		isScattered := pieces > maxShortPieces+len(payload)/longerThanWord
		if following == "" || isAssignment || isPadded || isScattered {
			return payload, rest
		}

		spacing := strings.Count(gap, "\n")
		isWrapped := width >= previousWidth && spacing == previousSpacing
		if pieces == 0 {
			isWord := word.MatchString(punctuation.ReplaceAllString(following, ""))
			isWrapped = len(following) >= longerThanWord || spacing < 2 && !isWord
		}
		isShort := len(following) < min(longerThanWord, width)
		if isComplete(payload) && (!isWrapped || isShort && !isComplete(payload+following)) {
			return payload, rest
		}

		previousWidth = width
		previousSpacing = spacing
		width = 0
		rest = rest[len(gap):]
	}
}

// leading returns the longest start of text that has only these characters.
func leading(text, characters string) string {
	return text[:len(text)-len(strings.TrimLeft(text, characters))]
}
