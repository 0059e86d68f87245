#!/bin/sh
# A worker's command that uses every channel of `work`. Its result holds what it was given. It fails without frames.
set -eu
echo "rendering $1 frames" >&2
[ "$1" -gt 0 ]
read -r checkpoint <"$NACP_CHECKPOINT" || true
echo "{\"progress\":{\"done\":$1,\"total\":$1},\"checkpoint\":$1}" >>"$NACP_FIFO"
echo "\"$NACP_JOB_NAME $NACP_JOB_KEY $NACP_ATTEMPT $checkpoint $(tr -d '{}"\n')\""
