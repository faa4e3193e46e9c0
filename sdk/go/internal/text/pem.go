package text

import (
	"encoding/base64"
	"errors"
	"slices"
	"strings"
)

var (
	beginMarker = marker("-BEGIN")
	endMarker   = marker("END")
)

// PEM returns the content of every section whose label ends in kind, such as "PRIVATE KEY". There is at least one.
func PEM(data []byte, kind string) ([][]byte, error) {
	what := "PEM " + strings.ToLower(kind)
	text, err := Decode(data)
	if err != nil {
		return nil, err
	}

	var found [][]byte
	for _, section := range beginMarker.Split(Clean(withoutDisabled(text)), -1)[1:] {
		label, rest, _ := strings.Cut(section, "-")
		if !strings.HasSuffix(withoutSpaces(label), withoutSpaces(kind)) {
			continue
		}

		body, end, _ := strings.Cut(strings.TrimLeft(rest, "- \n"), "-")
		if body == "Proc" || strings.Contains(label, "ENCRYPTED") {
			return nil, errors.New("the private key is protected by a passphrase; decrypt it with `openssl pkey`")
		}

		content, err := base64.StdEncoding.DecodeString(withoutSpaces(body))
		endsAt := endMarker.FindStringIndex(strings.TrimLeft(end, "- \n"))
		if err != nil || len(content) == 0 || endsAt == nil || endsAt[0] != 0 {
			return nil, damaged(what)
		}
		found = append(found, content)
	}

	if found == nil {
		return nil, missing(text, what)
	}
	return found, nil
}

// withoutDisabled removes the first line of each section that has something in front of it, as other parsers do.
func withoutDisabled(text string) string {
	text = unescaped(text)
	hasWellFormed := strings.Contains("\n"+text, "\n-----BEGIN ")

	isDisabled := func(line string) bool {
		prefix, _, begins := strings.Cut(line, "-BEGIN")
		prefix = strings.TrimRight(prefix, "-")
		isStart := prefix == "" || strings.TrimRight(prefix, "\"'`") != prefix || strings.Contains(prefix, "-END")

		prefix = strings.TrimSpace(prefix)
		isComment := strings.HasPrefix(prefix, ";") || strings.HasPrefix(prefix, "//")
		return begins && (hasWellFormed && !isStart || isComment)
	}
	return strings.Join(slices.DeleteFunc(strings.Split(text, "\n"), isDisabled), "\n")
}
