package conclave

import (
	"errors"
	"fmt"
	"regexp"

	"example.org/conclave/sdk/go/conclaveerr"
	"example.org/conclave/sdk/go/conclavev1"
)

// 32 characters of base64 or hex, in UTF-8, UTF-16 or UTF-32.
var encodedSignature = regexp.MustCompile(`([\w+/:-]\x00{0,3}){32}`)

// checkForEarlierRelease turns the misleading responses of an earlier release into errors.
// Other calls need no check, because every release refuses an unknown field in JSON.
func checkForEarlierRelease(request, answer any) error {
	switch answer := answer.(type) {
	case *conclavev1.SignAnswer:
		if request, ok := request.(*conclavev1.SignRequest); ok {
			return checkSign(request, answer)
		}
	case *conclavev1.VerifyAnswer:
		if request, ok := request.(*conclavev1.VerifyRequest); ok {
			return checkVerify(request, answer)
		}
	case *conclavev1.BatchVerifyAnswer:
		if request, ok := request.(*conclavev1.BatchVerifyRequest); ok {
			checkBatchVerify(request, answer)
		}
	}
	return nil
}

func checkSign(request *conclavev1.SignRequest, answer *conclavev1.SignAnswer) error {
	switch {
	case request.Version != 0 && request.Version != answer.Version:
		return needsUpgrade("the node cannot select the version", "")
	case request.SaltLength != nil && answer.SaltLength == nil:
		return needsUpgrade("the node cannot choose the length of the salt", "")
	case request.JWS && !answer.JWS:
		return needsUpgrade("the node cannot return a signature in the form of JWS", "")
	}
	return nil
}

// checkVerify recognizes a node that reads only raw signatures, and tries only the primary version.
func checkVerify(request *conclavev1.VerifyRequest, answer *conclavev1.VerifyAnswer) error {
	switch {
	case answer.VersionsTried > 0:
		return nil
	case request.SaltLength != nil:
		return needsUpgrade("the node cannot check the length of the salt", "")
	case !answer.Valid && encodedSignature.Match(request.Signature):
		return needsUpgrade("the signature is text, which the node cannot decode", "pass its bytes, or ")
	case !answer.Valid && request.Version == 0 && answer.Version > 1:
		problem := fmt.Sprintf("version %d does not match, and the node cannot try older ones", answer.Version)
		return needsUpgrade(problem, "pass the Version that made the signature or MAC, or ")
	}
	return nil
}

func checkBatchVerify(request *conclavev1.BatchVerifyRequest, answer *conclavev1.BatchVerifyAnswer) {
	for i, result := range answer.Results {
		var refusal *conclaveerr.Error
		if result.Done != nil && errors.As(checkVerify(orEmpty(request.Items[i]), result.Done), &refusal) {
			result.Done = nil
			result.Refused = &conclavev1.ItemRefusal{Reason: string(refusal.Reason), Message: refusal.Message, Next: refusal.Next}
		}
	}
}

func needsUpgrade(problem, alternative string) error {
	return conclaveerr.New(conclaveerr.FeatureLevel, problem, alternative+"upgrade all nodes")
}
