// The server makes this module from dibs-words.json.
declare const words: Record<string, any>;
export default words;
