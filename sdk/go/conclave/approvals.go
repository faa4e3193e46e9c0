package conclave

import (
	"context"
	"time"

	"example.org/conclave/sdk/go/conclaveerr"
	"example.org/conclave/sdk/go/conclavev1"
	"example.org/conclave/sdk/go/internal/transport"
)

const approvalPollInterval = 500 * time.Millisecond

// WaitForApproval returns an approval request once it is no longer open. [conclaveerr.Error.ApprovalID] has the ID.
// It waits until the context ends, also through an outage of the cluster.
//
// Check the State. If it is "executed", the change was made. If it is "granted", repeat the call that uses the key.
// Any other state, such as "rejected", is a refusal.
func (c *Client) WaitForApproval(ctx context.Context, id string) (*conclavev1.Approval, error) {
	for {
		answer, err := c.Approvals.GetApproval(ctx, &conclavev1.GetApprovalRequest{ID: id})
		if err == nil && answer.Approval != nil && answer.Approval.State != "open" {
			return answer.Approval, nil
		}
		if reason := conclaveerr.ReasonOf(err); err != nil && !reason.Unavailable() && reason != conclaveerr.RateLimited {
			return nil, err
		}

		if !transport.Sleep(ctx, approvalPollInterval) {
			return nil, transport.ContextError(ctx)
		}
	}
}
