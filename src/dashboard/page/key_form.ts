/// <reference lib="dom" />
// Model of the form that creates, edits or deletes a key. It has all of the form's state, so nothing
// outlives a closed form. It writes only what the user changed, on the revision that the user saw.
//
// A write without a response may have been applied. The next submission therefore repeats it first,
// and then writes what the user has changed since.

import type { KeyFields } from "../../client/encoding/key.ts";
import { ApiError, errorText } from "./client.ts";
import { beginEdit, type EditedText, restoreLineEnds } from "./edited_text.ts";
import { deleteKey, setTtl, setValue, setValueAndTtl, type Write } from "./key_writes.ts";
import type { Shown } from "./read_key.ts";
import { findTtlLeftMs } from "./values.ts";

export const NEW_KEY_TYPES: readonly string[] = ["text/plain; charset=utf-8", "application/json"];

export interface Fields {
  /** The name of a new key. */
  readonly key: string;
  readonly value: EditedText;
  readonly contentType: string;
  /** TTL in seconds, or empty for none. */
  readonly ttl: string;
}

interface Attempt {
  readonly fields: Fields;
  readonly write: Write;
}

type Purpose = "create" | "edit" | "delete";

export class KeyForm {
  readonly purpose: Purpose;
  fields: Fields;
  /** The revision on which the form writes. 0 means that the key must not exist. */
  revision: number;
  /** The revision that the last submission found instead. 0 means that the key was gone. */
  conflict: number | undefined;
  /** The reason why the last submission failed, other than a conflict, or "". */
  failure = "";
  isBusy = false;
  readonly #name: KeyFields | undefined;
  readonly #onChange: () => void;
  /** The fields as they are stored. */
  #stored: Fields;
  /** Whether the stored key may have a TTL, which a write of the value must keep. */
  #mayExpire: boolean;
  /** The write whose outcome is unknown. */
  #unanswered: Attempt | undefined;

  /** `shown` is the record that the user sees, unless the key is new. */
  constructor(purpose: Purpose, shown: Shown | undefined, onChange: () => void) {
    const record = shown?.record;
    const leftMs = record && findTtlLeftMs(record);
    this.purpose = purpose;
    this.revision = record?.revision ?? 0;
    this.fields = this.#stored = {
      key: "",
      value: beginEdit(shown?.text ?? ""),
      contentType: record?.contentType ?? NEW_KEY_TYPES[0],
      ttl: leftMs === undefined ? "" : String(Math.max(1, Math.ceil(leftMs / 1000))),
    };
    this.#name = record;
    this.#mayExpire = leftMs !== undefined;
    this.#onChange = onChange;
  }

  get name(): KeyFields {
    return this.#name ?? { key: this.fields.key };
  }

  get hasUnsavedEdit(): boolean {
    return this.fields.key !== this.#stored.key || this.#isValueEdited || this.#isTtlEdited;
  }

  /** Whether a submission may have been applied, although it got no response. */
  get mayHaveWritten(): boolean {
    return this.#unanswered !== undefined;
  }

  get #isValueEdited(): boolean {
    const [now, stored] = [this.fields, this.#stored];
    return now.contentType !== stored.contentType ||
      restoreLineEnds(now.value) !== restoreLineEnds(stored.value);
  }

  get #isTtlEdited(): boolean {
    return this.fields.ttl.trim() !== this.#stored.ttl.trim();
  }

  set(part: Partial<Fields>): void {
    this.fields = { ...this.fields, ...part };
    if (part.key !== undefined) {
      // What is known about the former name does not apply to this one.
      this.revision = 0;
      this.conflict = this.#unanswered = undefined;
    }
    this.#onChange();
  }

  /** Writes the form, and returns whether that has succeeded. It never rejects. */
  async submit(): Promise<boolean> {
    if (this.isBusy) return false;
    this.isBusy = true;
    this.failure = "";
    this.conflict = undefined;
    this.#onChange();
    try {
      const repeated = this.#unanswered;
      if (repeated !== undefined) await this.#repeat(repeated);
      const isDeleted = this.purpose === "delete" && repeated !== undefined;
      const write = isDeleted ? undefined : this.#planWrite();
      if (write !== undefined) await this.#send({ fields: this.fields, write });
      return true;
    } catch (error) {
      if (error instanceof ApiError && error.code === "condition-failed") {
        this.conflict = Number(error.members.revision ?? 0);
      } else this.failure = errorText(error);
      return false;
    } finally {
      this.isBusy = false;
      this.#onChange();
    }
  }

  /** Submits the form on the revision of its conflict. */
  overwrite(): Promise<boolean> {
    this.revision = this.conflict ?? this.revision;
    this.#mayExpire = true;
    this.#unanswered = undefined;
    return this.submit();
  }

  /** Returns the write that stores the edits, or undefined if there are none. */
  #planWrite(): Write | undefined {
    const { name, revision, fields: { contentType, ttl } } = this;
    if (this.purpose === "delete") return deleteKey(name, revision);
    const value = { text: restoreLineEnds(this.fields.value), contentType };
    // The empty fields of a new key are not stored anywhere, so they count as edits.
    const isNew = revision === 0 || this.purpose === "create" && this.#stored.key !== name.key;
    if (isNew) return setValueAndTtl(name, revision, value, ttl);
    if (!this.#isValueEdited) return this.#isTtlEdited ? setTtl(name, revision, ttl) : undefined;
    return this.#mayExpire && !this.#isTtlEdited
      ? setValue(name, revision, value)
      : setValueAndTtl(name, revision, value, ttl);
  }

  async #send(attempt: Attempt): Promise<void> {
    try {
      this.revision = await attempt.write();
    } catch (error) {
      if (!(error instanceof ApiError) || error.isOutcomeUnknown) this.#unanswered = attempt;
      throw error;
    }
    this.#stored = attempt.fields;
    this.#mayExpire ||= attempt.fields.ttl !== "";
    this.#unanswered = undefined;
  }

  async #repeat(attempt: Attempt): Promise<void> {
    try {
      await this.#send(attempt);
    } catch (error) {
      // An invalid write was not applied the first time either, and may have been corrected since.
      const isInvalid = error instanceof ApiError && [400, 413].includes(error.status);
      if (!isInvalid || this.purpose === "delete") throw error;
      this.#unanswered = undefined;
    }
  }
}
