/** Describes the error of a file operation in words. */
import { constants } from "node:os"

const WORDS: Readonly<Record<string, string>> = {
  ENOENT: "there is no such file or directory",
  EACCES: "permission denied",
  EPERM: "operation not permitted",
  EROFS: "the file system is read-only",
  EISDIR: "it is a directory",
  ENOTDIR: "a part of the path is not a directory",
  EEXIST: "a file with that name already exists",
  ENOSPC: "no space left",
  EFBIG: "the file is too large",
  EDQUOT: "the quota is used up",
  ENAMETOOLONG: "the name is too long",
  ELOOP: "too many symbolic links"
}

export const explainFileError = (error: unknown): string => {
  const { code, errno, message } = error as NodeJS.ErrnoException
  // Node has no code for an exceeded quota.
  return WORDS[errno === -constants.errno.EDQUOT ? "EDQUOT" : (code ?? "")] ?? message
}
