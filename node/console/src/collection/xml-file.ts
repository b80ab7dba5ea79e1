// Reads an uploaded XML file in its own encoding. Many banks export ISO-8859-1 or UTF-16.
import { Problem } from "../api";

/** Byte-order marks, and `<` in UTF-16 without one. See appendix F of the XML specification. */
const SIGNATURES: [prefix: number[], encoding: string][] = [
  [[0xef, 0xbb, 0xbf], "UTF-8"],
  [[0xff, 0xfe], "UTF-16LE"],
  [[0xfe, 0xff], "UTF-16BE"],
  [[0x3c, 0x00], "UTF-16LE"],
  [[0x00, 0x3c], "UTF-16BE"],
];

const DECLARED_ENCODING = /^(\s*<\?xml\s[^>]*?encoding\s*=\s*["'])([^"']*)/;

function encodingOf(bytes: Uint8Array): string {
  const signature = SIGNATURES.find(([prefix]) => prefix.every((byte, index) => bytes[index] === byte));
  if (signature) return signature[1];
  const declared = DECLARED_ENCODING.exec(String.fromCharCode(...bytes.subarray(0, 256)))?.[2];
  // A declaration that is readable as single bytes is not in UTF-16, whatever it says.
  return !declared || /^utf-?16/i.test(declared) ? "UTF-8" : declared;
}

/** The text of the file. Its declaration then names UTF-8, in which the text is sent to the node. */
export async function readXml(file: File): Promise<string> {
  const bytes = new Uint8Array(await file.arrayBuffer());
  const encoding = encodingOf(bytes);
  try {
    return new TextDecoder(encoding, { fatal: true }).decode(bytes).replace(DECLARED_ENCODING, "$1UTF-8");
  } catch (error) {
    const reason =
      error instanceof RangeError ? `has the unsupported encoding ${encoding}` : `is not valid ${encoding}`;
    throw new Problem(`the file ${file.name} ${reason}; export it again in UTF-8`);
  }
}
