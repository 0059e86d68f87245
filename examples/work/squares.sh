#!/bin/sh
# Adds up the first N squares, as a job that resumes on another machine.
#
#   nacp-cli work squares -- sh squares.sh '{count}'
#   nacp-cli call squares '{"count":100}'
set -eu

# The value comes from a caller, and shell arithmetic would evaluate it.
total=$1
case $total in
'' | 0?* | ???????* | *[!0-9]*)
    echo "count must be a whole number below 1000000" >&2
    exit 2
    ;;
esac

# The file holds `null`, or the last checkpoint: "N SUM".
IFS='" ' read -r _ n sum _ <"$NACP_CHECKPOINT"
n=${n:-0} sum=${sum:-0}
echo "starting after $n" >&2

while [ "$n" -lt "$total" ]; do
    n=$((n + 1))
    sum=$((sum + n * n))
    printf '{"progress":{"done":%d,"total":%d},"checkpoint":"%d %d"}\n' "$n" "$total" "$n" "$sum" >>"$NACP_FIFO"
done
echo "$sum"
