"use client";
import { useMutation, useQuery, useQueryClient } from "@tanstack/react-query";
import { notes } from "./client";

export function Editor() {
  const queries = useQueryClient();
  const list = useQuery({ queryKey: ["notes"], queryFn: ({ signal }) => notes.list({}, { signal }) });
  const add = useMutation({
    mutationFn: (text: string) => notes.add({ text }),
    onSettled: () => queries.invalidateQueries({ queryKey: ["notes"] }),
  });
  const problem = notes.add.isError(add.error) ? `At most ${add.error.value.limit} bytes` : (add.error ?? list.error)?.message;
  return (
    <form action={(form) => add.mutate(String(form.get("text")))}>
      <ul>{list.data?.map((text, index) => <li key={index}>{text}</li>)}</ul>
      <input name="text" aria-label="New note" />
      {problem && <p role="alert">{problem}</p>}
    </form>
  );
}
