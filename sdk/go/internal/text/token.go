package text

import (
	"encoding/base32"
	"regexp"
	"slices"
	"strings"
)

const (
	apiPrefix   = "cnclv_"
	loginPrefix = "cncls_"
	jwtStart    = "eyJ"

	apiCharacters      = 84
	minLoginCharacters = 48
	idBytes            = 16
	secretBytes        = 32
)

var (
	apiMarker  = marker(apiPrefix)
	singleWord = regexp.MustCompile(`^[A-Za-z0-9_.=-]+$`)
	nextName   = regexp.MustCompile(`\s[^\s=:]*[=:]`)
)

// Token returns the one API token, login token or JWT in a text, as it is sent after "Bearer".
// It leaves two things to the node: a single word of no known form, and an API token's checksum, which needs BLAKE3.
func Token(data []byte) (string, error) {
	text, err := Decode(data)
	if err != nil {
		return "", err
	}

	token, err := findToken(text)
	if trimmed := strings.TrimSpace(text); err != nil && singleWord.MatchString(trimmed) {
		return trimmed, nil
	}
	return token, err
}

// SplitAPIToken returns the parts of an API token, or nil for any other text.
func SplitAPIToken(token string) (id, secret []byte) {
	body, hasPrefix := strings.CutPrefix(token, apiPrefix)
	content, err := base32.StdEncoding.WithPadding(base32.NoPadding).DecodeString(strings.ToUpper(body))
	if !hasPrefix || err != nil || len(body) != apiCharacters || leading(body, alphanumeric) != body {
		return nil, nil
	}
	return content[:idBytes], content[idBytes : idBytes+secretBytes]
}

func findToken(text string) (token string, err error) {
	cleaned := Clean(text)
	found := loginTokens(cleaned)
	if found == nil {
		if found, err = jwts(cleaned); err != nil {
			return "", err
		}
	}

	api, err := apiTokens(cleaned)
	switch found = slices.Compact(append(found, api...)); {
	case len(found) == 1:
		return found[0], nil
	case len(found) > 1:
		return "", several("token")
	case err != nil:
		return "", err
	}
	return "", missing(text, "token")
}

func apiTokens(text string) (found []string, err error) {
	for _, at := range apiMarker.FindAllStringIndex(text, -1) {
		rest := text[at[1]:]
		body := ""
		for piece := range strings.FieldsSeq(leading(rest, alphanumeric+" \n")) {
			if body += piece; len(body) >= apiCharacters {
				break
			}
		}

		// The text around the token may mention the prefix.
		isMention := body == "" || strings.HasPrefix(rest, " ")
		token := apiPrefix + strings.ToLower(body)
		if id, _ := SplitAPIToken(token); id != nil {
			found = append(found, token)
		} else if !isMention {
			return nil, damaged("token")
		}
	}
	return found, nil
}

func loginTokens(text string) (found []string) {
	isComplete := func(token string) bool {
		// Only the last character of an incomplete group of base64 has unused bits, which are zero.
		last := token[len(token)-1:]
		allowed := [4]string{last, "", "AQgw", "AEIMQUYcgkosw048"}[(len(token)-len(loginPrefix))%4]
		return len(token) >= minLoginCharacters && strings.Contains(allowed, last)
	}

	for _, rest := range strings.Split(text, loginPrefix)[1:] {
		// The name of the next variable or field is no part of the token.
		token, _ := unwrapBase64(nextName.Split(loginPrefix+rest, 2)[0], 0, "", isComplete)
		token = leading(token, alphanumeric+"_-")
		if leading(rest, alphanumeric) != "" && len(token) >= minLoginCharacters {
			found = append(found, token)
		}
	}
	return found
}

func jwts(text string) ([]string, error) {
	start := strings.Index(text, jwtStart)
	if start < 0 {
		return nil, nil
	}

	jwt, rest := unwrapBase64(text, start, ".", func(jwt string) bool {
		parts := strings.SplitN(jwt, ".", 3)
		return len(parts) == 3 && parts[2] != ""
	})

	// A sentence may end after the JWT.
	switch jwt = strings.TrimRight(jwt, "."); {
	case strings.Contains(rest, jwtStart):
		return nil, several("JWT")
	case strings.Count(jwt, ".") == 2:
		return []string{jwt}, nil
	case strings.Contains(text, apiPrefix):
		return nil, nil
	}
	return nil, damaged("JWT")
}
