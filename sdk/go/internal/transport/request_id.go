package transport

import (
	"crypto/rand"
	"encoding/binary"
	"fmt"
	"reflect"
	"strconv"
	"strings"
	"time"

	"example.org/conclave/sdk/go/conclaveerr"
)

// A requestID makes a change run at most once, however often it is sent.
type requestID struct {
	uuid string
	// A log index from before the first attempt. With it, a node refuses a retry that it could no longer recognize.
	seenIndex   uint64
	isGenerated bool
	// The caller has passed the index of an earlier call.
	isRepeat bool
}

// identify returns a copy of a change's request with its ID. The caller may reuse the original for another change.
func identify(request any) (any, requestID, error) {
	copied := copyOf(request)
	field := copied.FieldByName("RequestID")

	uuid, index, isRepeat := strings.Cut(field.String(), "@")
	seenIndex, err := strconv.ParseUint(index, 10, 64)
	if isRepeat && (err != nil || uuid == "") {
		problem := "the request ID is neither a UUID nor UUID@INDEX"
		return nil, requestID{}, conclaveerr.New(conclaveerr.InvalidArgument, problem, "pass the RequestID of the error unchanged")
	}

	id := requestID{uuid: uuid, seenIndex: seenIndex, isGenerated: uuid == "", isRepeat: isRepeat}
	if id.isGenerated {
		id.uuid = timeOrderedUUID()
	}
	field.SetString(id.uuid)
	return copied.Interface(), id, nil
}

func (id requestID) String() string {
	if id.seenIndex == 0 {
		return id.uuid
	}
	return fmt.Sprintf("%s@%d", id.uuid, id.seenIndex)
}

// timeOrderedUUID returns a UUID of version 7, which the cluster stores more cheaply than a random one.
func timeOrderedUUID() string {
	var id [16]byte
	binary.BigEndian.PutUint64(id[:], uint64(time.Now().UnixMilli())<<16)
	rand.Read(id[6:])

	id[6] = id[6]&0x0f | 0x70
	id[8] = id[8]&0x3f | 0x80
	return fmt.Sprintf("%x-%x-%x-%x-%x", id[:4], id[4:6], id[6:8], id[8:10], id[10:])
}

// copyOf returns a settable, shallow copy of the message behind a pointer.
func copyOf(message any) reflect.Value {
	original := reflect.ValueOf(message).Elem()
	copied := reflect.New(original.Type()).Elem()
	copied.Set(original)
	return copied
}
